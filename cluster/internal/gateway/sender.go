package gateway

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// sender routes one message: it passes it to the lanes of its targets, and collects their results.
type sender struct {
	outgoing
	ctx     context.Context
	mayWait bool // it runs on the reader of the message's connection, which a full lane may block
	stored  publish.Stored
	done    func(session.Outcome)
	pending *pendingPublish // nil while the outcome waits for no target
	uploads map[publish.Target]*upload
}

// route sends the message to every subscriber that does not have it yet.
func (s *sender) route() {
	targets := s.Plan.Targets(s.match)
	if s.Body.Size != 0 && s.QoS > 0 {
		s.uploadAll(targets)
	}
	for _, f := range s.gw.fences.Before(&s.Message, s.origin, s.routing.Shards(), s.match) {
		s.fence(f)
	}
	for shard, flags := range targets.Offers {
		s.toShard(shard, flags, optional)
	}
	for shard, flags := range targets.Shards {
		s.toShard(shard, flags, awaited)
	}
	s.toNodes(targets)
	out := s.outcome(targets, s.stored)
	p := s.pending
	if p == nil && (s.QoS == 0 || !s.isDelayed()) {
		s.done(out)
		return
	}
	p = s.results()
	// A failure here must not wait for other targets, or the client's next message could overtake the resend.
	if p.success = out; s.Plan.Source() == publish.Client && p.failed.Load() != nil {
		p.left.Store(0)
		p.report()
		return
	}
	p.stored(command.Result{}, 0, nil)
}

func (s *sender) isDelayed() bool {
	return s.Plan.Source() == publish.Client && router.IsDelayed(s.Topic)
}

// results returns the collector of the targets' results. It starts with one part, which route completes last.
func (s *sender) results() *pendingPublish {
	if s.pending != nil {
		return s.pending
	}
	s.pending = &pendingPublish{done: s.done}
	s.pending.left.Store(1)
	s.pending.unmatched.Store(s.isDelayed())
	if s.Plan.AtMostOnce() {
		confirm, done := s.unconfirmedCommit(), s.done
		s.pending.done = func(out session.Outcome) {
			confirm(command.Result{}, 0, out.Err)
			done(out)
		}
	}
	return s.pending
}

// await makes the outcome wait for one more result.
func (s *sender) await() *pendingPublish {
	s.results().left.Add(1)
	return s.pending
}

// unconfirmedCommit returns the callback for a command of a client's QoS 0 message, which counts its loss.
func (s *sender) unconfirmedCommit() lane.DoneFn {
	gw, confirm := s.gw, s.gw.sequencer.Unconfirmed(&s.Message)
	return func(res command.Result, index uint64, err error) {
		if err != nil || storeError(res.Code) != nil {
			gw.CountDropped("no_leader", 1)
		}
		confirm(res, index, err)
	}
}

// need says whether the outcome of a message depends on a target.
type need bool

const awaited, optional need = true, false

// add is the one place that chooses how a routed message enters a lane. After an error, done is not called.
func (s *sender) add(l *lane.Lane, n need, encode func([]byte) []byte, done lane.DoneFn) error {
	switch {
	case s.Plan.Source() != publish.Client: // the pump bounds its messages, and they must not time out
		return l.AddKept(s.inc, encode, done)
	case n == optional:
		if !l.OfferWith(s.ctx, encode, done, s.mayWait) {
			return local.ErrTooMany
		}
		return nil
	case !s.mayWait:
		return l.AddOver(encode, done)
	case l.Shard == 0: // a forward costs no commit, so it need not wait for others
		return l.Add(s.ctx, encode, done)
	}
	return l.AddLingering(s.ctx, s.gw.lingerOf(s.Message.Message), encode, done)
}

// idlePerLinger limits a publish's linger to a twentieth of the time since its client's previous publish. A client that
// waits for each acknowledgement thus loses at most 5 % of its rate.
const idlePerLinger = 20

// lingerOf returns how long a publish may wait for others. A timer cannot keep a wait of less than a millisecond.
func (gw *Gateway) lingerOf(m *command.Message) time.Duration {
	return min(time.Duration(m.IdleMS/idlePerLinger)*time.Millisecond, gw.Cfg.Raft.MaxLinger)
}

// has reports whether a shard has queued the message when it stored it.
func (s *sender) has(shard uint32) bool {
	first, slots := s.routing.Slots(shard).From, cmp.Or(s.stored.Slots, s.relayedBy)
	return slots.From <= first && first < slots.To
}

func (s *sender) toShard(shard uint32, flags command.PublishFlags, n need) {
	if s.has(shard) {
		return
	}
	var done lane.DoneFn
	switch {
	case n == optional:
		done = s.unconfirmedCommit()
	case s.Plan.Source() == publish.Client && local.Planted("ack-before-commit"):
		done = func(command.Result, uint64, error) {}
	case s.Plan.Source() == publish.Client:
		done = s.await().stored
	case s.Body.Size != 0:
		done = s.await().storedLargeOrigin
	default:
		done = s.await().storedOrigin
	}
	l := s.routing.Lane(shard)
	raw, err := s.encodedFor(publish.Target{Shard: shard})
	if err == nil {
		cmd := command.Publish{Tenant: s.Tenant, Message: raw, Flags: flags, Origin: s.origin}
		if err = s.add(l, n, func(dst []byte) []byte { return command.AppendPublish(dst, &cmd) }, done); err != nil {
			payload.DropUnused(l, raw)
		}
	}
	if err != nil && n == optional {
		s.drop("no_leader")
		done(command.Result{}, 0, nil)
	} else if err != nil {
		done(command.Result{}, 0, err)
	}
}

// fence sends an origin key with an empty message that has no recipients.
func (s *sender) fence(f publish.Fence) {
	marker := sender{outgoing: s.outgoing, ctx: s.ctx, stored: s.stored, pending: s.results()}
	marker.Message.Message, marker.origin = &command.Message{Topic: s.Topic}, f.Origin
	switch marker.raw = marker.Append(nil); {
	case f.Shard != 0:
		marker.toShard(f.Shard, 0, awaited)
	case f.Node == s.gw.NodeID:
		s.gw.sink.record(f.Origin, sharePick{}, 0)
	default:
		marker.forward(hop{node: f.Node, inc: f.Incarnation})
	}
}

// uploadAll transfers a large payload to all targets concurrently.
func (s *sender) uploadAll(targets publish.Targets) {
	var wg sync.WaitGroup
	s.uploads = map[publish.Target]*upload{}
	o, ctx := s.outgoing, s.ctx // copies, so that the goroutines do not move every sender to the heap
	for to := range targets.All {
		if to.Shard != 0 && !s.has(to.Shard) || to.Shard == 0 && to.Node != s.gw.NodeID {
			u := new(upload)
			s.uploads[to] = u
			wg.Go(func() { u.raw, u.err = o.upload(ctx, to) })
		}
	}
	wg.Wait()
}

// upload is the result of Gateway.upload.
type upload struct {
	raw []byte
	err error
}

// encodedFor returns the encoded message for one command or forward.
func (s *sender) encodedFor(to publish.Target) ([]byte, error) {
	if s.uploads != nil {
		return s.uploads[to].raw, s.uploads[to].err
	}
	return s.upload(s.ctx, to)
}
