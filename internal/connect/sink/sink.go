package sink

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// Sink is one connection to a target, made when it is first needed. One goroutine uses it.
type Sink interface {
	// Render makes the data of a record, without I/O. An error makes the message a dead letter. A dry run
	// prints the data as JSON.
	Render(in *rule.Input) (any, error)
	// Store returns nil when every record is durable or marked as rejected.
	Store(ctx context.Context, batch []*Record) error
	// Probe verifies what can be known without a message, and passes the rest to Unverified. It stores nothing.
	Probe(ctx context.Context) error
	Close()
}

// Record is a message in the form of its target. A sink that learns the fate of single records marks them.
// A marked record is not given to it again.
type Record struct {
	Data     any
	Stored   bool
	Rejected error
	// Repeated says that the target had a stored record already.
	Repeated bool
}

// Settled reports whether the fate of the record is known.
func (r *Record) Settled() bool { return r.Stored || r.Rejected != nil }

// Mark notes the target's answer to this record alone. It returns an error that leaves the record open.
func (r *Record) Mark(answer error) error {
	if IsRejection(answer) {
		r.Rejected = answer
		return nil
	}
	r.Stored = answer == nil
	return answer
}

// These do not unwrap, so that the last verdict on an error hides earlier ones.
type (
	rejection struct{ error }
	refusal   struct{ error }
)

// Reject says that the target will never take a record of the batch.
func Reject(err error) error { return rejection{err} }

// Refuse says that somebody must repair a password, a right or a table.
func Refuse(err error) error { return refusal{err} }

// Misdirected is for a table, topic or path that is missing or forbidden. If the message has chosen the name,
// the message is to blame: one device must not stop all others.
func Misdirected(name *rule.Value, err error) error {
	if _, constant := name.Constant(); constant {
		return Refuse(err)
	}
	return Reject(err)
}

// IsRejection reports whether an error comes from Reject.
func IsRejection(err error) bool { return errors.As(err, new(rejection)) }

// IsRefusal reports whether an error comes from Refuse, or is about a certificate that is not trusted.
func IsRefusal(err error) bool {
	return errors.As(err, new(refusal)) || errors.As(err, new(*tls.CertificateVerificationError))
}

// CauseOfRefusal returns the error that was passed to Refuse, or nil if there is none.
func CauseOfRefusal(err error) error {
	r, _ := errors.AsType[refusal](err)
	return r.error
}

type unreachable struct{ error }

func (u unreachable) Unwrap() error { return u.error }

// Unreachable says that connecting or logging in failed, so that no message can be the cause. The error may
// be a refusal, too. Unreachable(nil) is nil.
func Unreachable(err error) error {
	if err == nil {
		return nil
	}
	return unreachable{err}
}

// IsUnreachable reports whether an error comes from Unreachable.
func IsUnreachable(err error) bool { return errors.As(err, new(unreachable)) }

// BusyError is a target that is overloaded or partly down. After is 0 unless it has said for how long.
type BusyError struct {
	Err   error
	After time.Duration
}

func (e *BusyError) Error() string { return e.Err.Error() }

func (e *BusyError) Unwrap() error { return e.Err }

// None takes everything and keeps nothing.
type None struct{}

var _ Sink = None{}

func (None) Render(in *rule.Input) (any, error)     { return in.Topic, nil }
func (None) Store(context.Context, []*Record) error { return nil }
func (None) Probe(context.Context) error            { return nil }
func (None) Close()                                 {}
