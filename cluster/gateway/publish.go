package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/payload"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// pendingPublish waits for every place that a publish went to.
type pendingPublish struct {
	left    atomic.Int32
	refused atomic.Uint32 // reason code of a refusal, 0 = none
	failed  atomic.Pointer[error]
	done    func(session.Outcome)
}

// part counts one place off. The last one answers.
func (p *pendingPublish) part(res command.Result, err error) {
	if err == nil {
		err = notStored(res.Code)
	}
	switch {
	case err != nil:
		p.failed.CompareAndSwap(nil, &err)
	case res.Code == command.Full:
		p.refused.CompareAndSwap(0, uint32(mqtt.QuotaExceeded))
	}
	if p.left.Add(-1) > 0 {
		return
	}
	if failed := p.failed.Load(); failed != nil {
		p.done(session.Outcome{Err: *failed})
		return
	}
	p.done(session.Outcome{Code: mqtt.ReasonCode(p.refused.Load())})
}

// notStored is why a shard did not store a message, nil if it did, or if that is no failure: no acknowledgement may say
// that it is stored.
func notStored(code command.ResultCode) error {
	switch code {
	case 0, command.OK, command.NoMatch, command.Duplicate, command.Full:
		return nil
	case command.StaleEpoch: // a newer connection of the publisher has sent it again
		return session.ErrStale
	default:
		return fmt.Errorf("%w: %v", session.ErrUnavailable, code)
	}
}

// stored is part for a shard.
func (p *pendingPublish) stored(res command.Result, _ uint64, err error) { p.part(res, err) }

// confirmed is part for a forward: a target that is gone needs no copy, because
// its subscribers are gone with it.
func (p *pendingPublish) confirmed(_ command.Result, _ uint64, err error) {
	if errors.Is(err, errTargetGone) {
		err = nil
	}
	p.part(command.Result{}, err)
}

// Publish implements session.Publisher: DESIGN.md section 3.
func (gw *Gateway) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	v := gw.limits.Judge(ctx, tenant, m) // it may wait: what the lease allows is asked after it
	if v.Refused(done) {
		return
	}
	m, err := gw.payloads.Divide(m)
	if err != nil {
		gw.undivided(err, done)
		return
	}
	if !gw.MayRoute() && !local.Planted("lease-unchecked-after-pause") {
		if done != nil {
			done(session.Outcome{Err: local.ErrLeaseLost})
		}
		gw.lost(&outgoing{msg: m}, "no_leader")
		return
	}
	buf := gw.encode(m)
	match := gw.match(tenant, m)
	out := outgoing{tenant: tenant, msg: m, raw: *buf, match: match, unstored: v.Unstored, queued: gw.queues(tenant, m, match)}
	limit := gw.groups.OutcomeLimit() + payload.TravelTime(m)
	if m.QoS == 0 {
		told := done
		if told == nil { // nobody waits
			limit = 0
		}
		done = func(o session.Outcome) {
			if errors.Is(o.Err, errOrderFull) {
				gw.CountDropped("no_leader", 1)
			}
			if told != nil {
				told(o)
			}
		}
	}
	switch {
	case m.QoS > 0 && gw.refuses(tenant, m, match):
		done(session.Outcome{Code: mqtt.QuotaExceeded})
	case m.Retain && !out.unstored:
		err := gw.groups.Lane(gw.groups.TopicShard(tenant, m.Topic)).Room(ctx)
		if err == nil {
			err = gw.carryFirst(ctx, &out)
		}
		if err != nil {
			done(session.Outcome{Err: err})
			gw.lost(&out, "no_leader")
			break
		}
		gw.order.add(&out, limit, done)
	case !gw.order.behind(&out, limit, done):
		gw.route(ctx, &out, done)
	}
	gw.buffers.Put(buf)
}

// lost counts a message that is given up, unless somebody sends it again.
func (gw *Gateway) lost(o *outgoing, reason string) {
	if o.once() {
		gw.CountDropped(reason, 1)
	}
}

// refuses tells whether the overflow policy turns a publish away: an inbox
// or the queue of a share that would get it is full. It is decided before anything is proposed, so that
// a refused publish reaches nobody (DESIGN.md section 5).
func (gw *Gateway) refuses(tenant string, m *command.Message, match *router.Match) bool {
	full := func(shard uint32) bool { return gw.limits.Refuses(shard, tenant, m) }
	return slices.ContainsFunc(match.Durable, full) || slices.ContainsFunc(match.Shares, full)
}

// outgoing is a message on its way to its targets, encoded once.
type outgoing struct {
	tenant string
	msg    *command.Message
	raw    []byte // msg encoded
	match  *router.Match
	origin command.OriginKey // Shard > 0: a message of a state machine
	inc    uint64            // of the lanes that must take it, with origin
	// queued: of QoS 0, and inboxes are to have it, so that it waits for who is offline. A session gets it from its
	// inbox or from its connection, never from both: which one must not depend on when it came and went.
	queued bool
	// carried is what targets are sent for a payload that travels apart from msg.
	carried map[target]carried
	// unstored: not to be retained, though it says so.
	unstored bool
	// stored is the shard that has it already, retained and for its subscribers there; 0: none.
	stored uint32
	// full: an inbox of that shard had no room for it.
	full bool
	// ordered: it was held back behind a retained message, and waits for room no more.
	ordered bool
}

// queues tells whether inboxes take a message though it has QoS 0. While a disk is low they take none: who is connected
// gets it all the same, and what the others miss is counted.
func (gw *Gateway) queues(tenant string, m *command.Message, match *router.Match) bool {
	if m.QoS > 0 || !gw.limits.QueuesQoS0() {
		return false
	}
	if !gw.limits.DiskLow() {
		return true
	}
	missed := 0
	for _, shard := range match.Durable {
		if r := gw.groups.ServingReplica(shard); r != nil {
			missed += r.State.Away(tenant, m.Topic)
		} else {
			missed++ // perhaps: who is away is known there
		}
	}
	if missed > 0 {
		gw.CountDropped(local.DropDiskLow, missed)
	}
	return false
}

// once tells that nobody sends the message again: a client's with QoS 0.
func (o *outgoing) once() bool { return o.msg.QoS == 0 && o.inc == 0 }

// encode puts a message into a pooled buffer. Lanes copy from it.
func (gw *Gateway) encode(m *command.Message) *[]byte {
	buf, _ := gw.buffers.Get().(*[]byte)
	if buf == nil {
		buf = new([]byte)
	}
	*buf = m.Append((*buf)[:0])
	return buf
}
