package session

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

var (
	// ErrUnavailable means that the cluster cannot decide now: no quorum, no
	// leader, no lease, or a time limit. The outcome is unknown.
	ErrUnavailable = errors.New("cluster is unavailable")
	// ErrStale means that a newer connection has the session.
	ErrStale = errors.New("session was taken over by a newer connection")
	// ErrOvertaken means that a page of a replay is older than what has come live since it was read.
	ErrOvertaken = errors.New("a newer message has arrived")
	// ErrNoStream means that a stream certainly does not exist, or that another one has taken its name. A replica
	// that may lag is no proof of this.
	ErrNoStream = errors.New("no such stream")
	// ErrNotAuthorized means that a hook refused the action.
	ErrNotAuthorized = errors.New("not authorized")
	// ErrBadCredentials means that user name or password are wrong.
	ErrBadCredentials = errors.New("bad user name or password")
	// ErrBadAuthMethod means that a hook does not know the authentication method.
	ErrBadAuthMethod = errors.New("bad authentication method")
	// ErrConfig means that a Config cannot be used.
	ErrConfig = errors.New("session configuration")
	// ErrStateFull refuses a new persistent session or a large will because stored state has reached its limit. That lasts until an
	// operator acts, so the client gets a CONNACK.
	ErrStateFull = ErrRefused(mqtt.QuotaExceeded, "the cluster has no memory for new persistent sessions and large wills")

	// errNoCursor ends a stored subscription; see lacksCursor.
	errNoCursor = errors.New("this subscription is older than streams: subscribe again to read the stream")
	// errStopped ends what waits when the connection or the server ends.
	errStopped = errors.New("connection is closing")
)

// RefusedError is a refusal with its reason code. The action had no effect.
type RefusedError struct {
	Code mqtt.ReasonCode
	// Msg says why in a few words, for the log and the reason string.
	Msg string
	// Server is where the client is sent instead, with 0x9C and 0x9D.
	Server string
}

// Error returns the code's name and the message.
func (e *RefusedError) Error() string {
	if e.Msg == "" {
		return fmt.Sprintf("refused: %s", e.Code)
	}
	return fmt.Sprintf("refused: %s: %s", e.Code, e.Msg)
}

// ErrRefused returns a *RefusedError.
func ErrRefused(code mqtt.ReasonCode, msg string) error { return &RefusedError{Code: code, Msg: msg} }

var (
	errAuthorizerCrowded = errors.New("too many clients are waiting for the authorizer")
	errAuthorizerUnclear = errors.New("the authorizer responded without a result")
	errAuthorizerPending = errors.New("the authorizer has not responded yet")
)

// errNoMemory means that a page was discarded for lack of memory, and must be read again later.
var errNoMemory = errors.New("no memory for the page")
