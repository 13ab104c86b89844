package gateway

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lookup"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// outgoing is a planned and encoded message. Nothing changes it once it has started.
type outgoing struct {
	publish.Message
	subscribers
	gw  *Gateway
	raw []byte
	// routedAt is set in the copy of a sender that forwards a QoS 0 message.
	routedAt msgtime.Stamp
	once     *Once // nil without an idempotency key

	// The other fields are for originated messages.
	origin    command.OriginKey
	inc       uint64            // the incarnation whose lanes must carry it
	relayedBy command.SlotRange // the shard that has queued it for its own subscribers
	// handedOver is called with the relayed entry that the message has become, or with 0 if none is pending.
	handedOver func(shard uint32, seq uint64)
}

// start routes a message at once if the Sequencer allows it, and queues a copy otherwise. A queued message fails
// after limit, unless that is 0.
func (gw *Gateway) start(ctx context.Context, o *outgoing, limit time.Duration, done func(session.Outcome)) {
	if !o.partial {
		if done, ok := gw.sequencer.Bypass(&o.Message, done); ok {
			buf, s := gw.encode(o.Message.Message), sender{outgoing: *o, ctx: ctx, mayWait: true, done: done}
			s.raw = *buf
			s.route()
			gw.buffers.Put(buf)
			return
		}
	}
	q := &queuedMessage{outgoing: *o}
	q.Message.Message, q.raw = cloneMessage(o.Message.Message)
	if err := q.prepareStore(ctx); err != nil && o.Plan.Source() == publish.Client {
		done(unavailable(err))
		return
	} else if err != nil { // nothing is dropped, because the pump tries again
		done(session.Outcome{Err: err})
		return
	}
	size := 2 * len(q.raw)
	switch {
	case o.Plan.Source() != publish.Client: // the pump bounds its messages
		size = 0
	case o.partial && !o.Plan.Stores(), gw.sequencer.LooksUp(o.Tenant, o.Topic):
		q.held = q.Flow // a will that did not wait for the lookup would overtake the message for every subscriber
		q.held.Hold()
		if size, done = 0, gw.keyed.charge(&q.Message, size, done); o.QoS == 0 {
			limit = 0 // it would outlast its charge
		}
	}
	gw.sequencer.Enqueue(&q.Message, q, size, limit, done)
}

// cloneMessage copies a message whose slices belong to the caller. Those of the copy are parts of its encoded form.
func cloneMessage(m *command.Message) (clone *command.Message, raw []byte) {
	var parts command.Message
	c, raw := *m, m.Append(make([]byte, 0, m.Size()))
	_ = parts.Decode(raw) // it has just been encoded
	c.Topic, c.Payload, c.Props = parts.Topic, parts.Payload, parts.Props
	return &c, raw
}

// outcome returns the outcome of a message that has reached all its targets.
func (o *outgoing) outcome(targets publish.Targets, stored publish.Stored) session.Outcome {
	out := targets.Outcome(stored)
	if out.NoTargets == session.NoSubscription {
		out.NoTargets = o.gw.whyNoTargets(o)
	}
	return out
}

func (o *outgoing) drop(reason string) { o.gw.dropMessage(o.Tenant, o.Message.Message, reason) }

// queuedMessage is a message in the queue of its topic. It owns its bytes.
type queuedMessage struct {
	outgoing
	toStore []byte        // the encoded message for the shard of its topic
	held    *publish.Flow // has a Hold until the message is routed or abandoned; may be nil
}

var _ publish.Sender = (*queuedMessage)(nil)

func (q *queuedMessage) topicLane() *lane.Lane {
	return q.routing.Lane(q.routing.TopicShard(q.Tenant, q.Topic))
}

// prepareStore does what may block, so that Store need not.
func (q *queuedMessage) prepareStore(ctx context.Context) (err error) {
	if q.toStore = q.raw; !q.Plan.Stores() {
		return nil
	}
	l := q.topicLane()
	if q.Plan.Source() == publish.Client {
		err = l.Room(ctx)
	}
	if err == nil {
		q.toStore, err = q.upload(ctx, publish.Target{Shard: l.Shard})
	}
	return err
}

// Store implements publish.Sender.
func (q *queuedMessage) Store(path publish.Path, done func(publish.Stored)) {
	l, cmd := q.topicLane(), q.StoreCommand(path)
	cmd.Message, cmd.Origin = q.toStore, q.origin
	if q.once != nil {
		cmd.Key = &q.once.Key
	}
	applied := func(res command.Result, _ uint64, err error) {
		if q.once != nil {
			res.Code = q.once.note(&res)
		}
		stored := publish.Stored{Path: path, Slots: q.routing.Slots(l.Shard), Code: res.Code}
		if res.By != nil && !local.Planted("retained-skips-both-halves") {
			stored.Slots = res.By.Slots // after a split only the topic's half has queued the message
		}
		if shard := l.Answerer(&res).Shard; q.Plan.Source() == publish.Client {
			q.storedForClient(stored, shard, res.Gate, err, done)
		} else {
			done(q.storedForPump(stored, shard, res, err))
		}
	}
	encode := func(dst []byte) []byte { return command.AppendPublish(dst, &cmd) }
	if err := l.AddKept(cmp.Or(q.inc, q.gw.OriginLanes()), encode, applied); err != nil {
		payload.DropUnused(l, q.toStore)
		applied(command.Result{}, 0, err)
	}
}

// storedForClient calls done when the shard has routed the entry seq, if it has originated one.
func (q *queuedMessage) storedForClient(stored publish.Stored, shard uint32, seq uint64, err error, done func(publish.Stored)) {
	if stored.Err = cmp.Or(err, storeError(stored.Code)); stored.Err != nil && q.QoS == 0 {
		if q.drop("no_leader"); err != nil && stored.Path == publish.StoreFirst {
			stored.Err = nil // nobody resends it, so its subscribers get it anyway
		}
	}
	if seq == 0 {
		done(stored)
		return
	}
	q.gw.awaitOrigin(shard, seq, q.gw.groups.OutcomeLimit()+payload.TravelTime(q.Message.Message), func(err error) {
		stored.Err = err
		done(stored)
	})
}

// storedForPump does not wait for a relay, because the pump does that separately. If the result is unavailable, the
// message is still routed at once, so that later messages do not overtake it.
func (q *queuedMessage) storedForPump(stored publish.Stored, shard uint32, res command.Result, err error) publish.Stored {
	switch {
	case !errors.Is(err, lane.ErrNoResult):
		if res, stored.Err = originResult(res, err); stored.Err == nil && q.handedOver != nil {
			q.handedOver(shard, res.Gate)
		}
	case stored.Path == publish.Relay, q.Body.Size != 0: // the next attempt learns what to wait for, or that the payload was missing
		stored.Repeat = err
	default: // if the shard has split, it is unknown which half has queued the message; that half discards a second copy
		stored.Slots = command.SlotRange{}
	}
	return stored
}

// LookUp implements publish.Sender. An originated message waits for as long as the node serves, because its pump
// would have to resend everything after it.
func (q *queuedMessage) LookUp(sending func(), done func(publish.Routes, error)) {
	q.gw.keyed.client.Start(q.Tenant, string(q.Topic), sending, func(found *lookup.Result, err error) {
		switch {
		case err == nil:
			done(found.With, nil)
		case q.Plan.Source() != publish.Client && errors.Is(err, lookup.ErrNoHolder):
			q.LookUp(sending, done)
		default:
			done(nil, err)
		}
	})
}

// Route implements publish.Sender. It matches again, because the subscribers may have changed while the message waited.
func (q *queuedMessage) Route(stored publish.Stored, found publish.Routes, done func(session.Outcome)) bool {
	s := sender{outgoing: q.outgoing, ctx: q.gw.Ctx, stored: stored, done: done}
	switch s.subscribers = q.gw.subscribersOf(q.Tenant, q.Topic, found); {
	case !q.gw.Serves():
		q.Abandon(stored)
		done(session.Outcome{Err: local.ErrLeaseLost})
		return true
	case s.partial:
		return false
	case stored.Path == publish.Relay:
		done(s.outcome(q.Plan.Targets(s.match), stored))
	default:
		s.route()
	}
	q.held.Release()
	return true
}

// Abandon implements publish.Sender.
func (q *queuedMessage) Abandon(stored publish.Stored) {
	q.held.Release()
	if stored.Path == 0 && q.Plan.Stores() {
		payload.DropUnused(q.topicLane(), q.toStore)
	}
	if q.Plan.AtMostOnce() && stored.Path != publish.Relay && stored.Err == nil { // Store counts its own failures
		q.drop("no_leader")
	}
}

// sequencerNode implements publish.Node.
type sequencerNode struct{ *Gateway }

func (n sequencerNode) AwaitRouting() error { return n.awaitRouting(n.Ctx) }

func (n sequencerNode) Extension(limit time.Duration) time.Duration { return n.waits.extension(limit) }
