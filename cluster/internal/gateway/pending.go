package gateway

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// pendingPublish collects the results from all targets of a publish.
type pendingPublish struct {
	left      atomic.Int32
	full      atomic.Bool // a shard has refused the message
	unmatched atomic.Bool // it is a delayed message that no shard has stored yet
	failed    atomic.Pointer[error]
	success   session.Outcome
	done      func(session.Outcome)
}

// stored records the result from a shard. The last result calls done.
func (p *pendingPublish) stored(res command.Result, _ uint64, err error) {
	if err == nil {
		err = storeError(res.Code)
	}
	switch {
	case err != nil:
		failure := err // only this branch allocates
		p.failed.CompareAndSwap(nil, &failure)
	case res.Code == command.OK:
		p.unmatched.Store(false)
	case res.Code == command.Full:
		p.full.Store(true)
	}
	if p.left.Add(-1) == 0 {
		p.report()
	}
}

func (p *pendingPublish) report() {
	out := p.success
	if failed := p.failed.Load(); failed != nil {
		out.Code, out.Err = 0, *failed
	} else if p.unmatched.Load() {
		out.Code, out.Err = 0, errDelayedUnrouted
	} else if p.full.Load() {
		out.Code = mqtt.QuotaExceeded
	}
	p.done(out)
}

// storeError returns an error if a shard failed to store a message, which must then not be acknowledged. It
// returns nil if the message is stored, or if the code is not a failure.
func storeError(code command.ResultCode) error {
	switch code {
	case 0, command.OK, command.NoMatch, command.Duplicate, command.Full:
		return nil
	case command.StaleEpoch: // the publisher has resent the message on a newer connection
		return session.ErrStale
	default:
		return fmt.Errorf("%w: %v", session.ErrUnavailable, code)
	}
}

// confirmed records the result of a forward. If the target process is gone, that counts as success, because
// its subscribers are gone too.
func (p *pendingPublish) confirmed(_ command.Result, _ uint64, err error) {
	if errors.Is(err, publish.ErrTargetGone) {
		err = nil
	}
	p.stored(command.Result{}, 0, err)
}

// storedOrigin records a shard's result for an originated message whose payload is part of the command.
func (p *pendingPublish) storedOrigin(res command.Result, index uint64, err error) {
	if errors.Is(err, lane.ErrNoResult) { // it was applied, and every result would count as done
		err = nil
	}
	p.storedLargeOrigin(res, index, err)
}

// storedLargeOrigin is storedOrigin for a message whose payload was uploaded. If the result is unavailable, the
// pump sends the message again, because the shard may have lacked the payload.
func (p *pendingPublish) storedLargeOrigin(res command.Result, index uint64, err error) {
	res, err = originResult(res, err)
	p.stored(res, index, err)
}

// originResult translates a shard's result for the pump that sent an originated message. A rejected message
// counts as done, because it would be rejected again.
func originResult(res command.Result, err error) (command.Result, error) {
	if res.Code == command.BodyGone { // the next attempt uploads the payload again
		return res, origin.ErrPayloadGone
	}
	if storeError(res.Code) != nil {
		res.Code = command.OK
	}
	return res, err
}
