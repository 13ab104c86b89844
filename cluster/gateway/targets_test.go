package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// TestRetainedFenceNeedsItsLevel: publishes name the epoch of their publisher from the feature level on at
// which all nodes know it, and not before: a machine of an older program would not know the field, and come
// to another state.
func TestRetainedFenceNeedsItsLevel(t *testing.T) {
	for level, want := range map[uint32]uint64{local.FeatureRetainedFence - 1: 0, local.FeatureRetainedFence: 42, local.KnownFeatureLevel: 42} {
		gw, l := atLevel(t, level)
		m := command.Message{Topic: []byte("t"), QoS: 1, Retain: true, Epoch: 42}
		if err := gw.storeRetained(&outgoing{msg: &m, raw: m.Append(nil), routing: gw.groups.Routing()}, command.ToRetained, func(command.Result, uint64, error) {}); err != nil {
			t.Fatal(err)
		}
		var got command.Publish
		if c := inLane(t, l); got.Decode(c.Payload) != nil || got.Epoch != want {
			t.Errorf("level %d: a publish names epoch %d, want %d", level, got.Epoch, want)
		}
	}
}

// TestDropFewNeedsItsLevel: what is full drops few messages at a time, and leaves what is parked, from the
// feature level on at which all replicas know that.
func TestDropFewNeedsItsLevel(t *testing.T) {
	for level, want := range map[uint32][2]command.PublishFlags{
		local.FeatureDropFew - 1: {command.ToInboxes, command.ToShares},
		local.FeatureDropFew:     {command.ToInboxes | command.DropFew, command.ToShares | command.KeepParked | command.DropFew},
	} {
		gw, _ := atLevel(t, level)
		if got := [2]command.PublishFlags{gw.withFeatureFlags(command.ToInboxes), gw.withFeatureFlags(command.ToShares)}; got != want {
			t.Errorf("level %d: flags %d, want %d", level, got, want)
		}
	}
}

// TestIDsNeedAShareAndTheirLevel also holds that two leaders give an originated message the same id.
func TestIDsNeedAShareAndTheirLevel(t *testing.T) {
	id := func(level uint32, seq uint64, shares ...uint32) command.MessageID {
		gw, _ := atLevel(t, level)
		o := outgoing{msg: &command.Message{PublishedAt: 5}, match: &router.Match{Shares: shares}}
		o.origin = command.OriginKey{Shard: 1, Seq: seq}
		gw.setOriginID(&o)
		return o.msg.ID
	}
	const level = local.FeatureShareTerms
	if !id(level-1, 1, 1).IsZero() || !id(level, 1).IsZero() {
		t.Error("a message has an id too early, or without a share")
	}
	if first, again, next := id(level, 1, 1), id(level, 1, 2), id(level, 2, 1); first != again || first == next {
		t.Errorf("ids %s and %s, then %s", first, again, next)
	}
}

// Only a message with an uploaded payload needs its result, which may have asked for the payload again.
func TestAnOriginatedMessageWithoutAResult(t *testing.T) {
	for _, large := range []bool{false, true} {
		var got session.Outcome
		p := &pendingPublish{done: func(out session.Outcome) { got = out }}
		p.left.Store(1)
		if large {
			p.storedLargeOrigin(command.Result{}, 0, lane.ErrNoResult)
		} else {
			p.storedOrigin(command.Result{}, 0, lane.ErrNoResult)
		}
		if (got.Err != nil) != large {
			t.Errorf("large %v: the pump gets %v", large, got.Err)
		}
	}
}

// resultlessShard loses the result of each retained message, and records how the message is then routed.
type resultlessShard struct {
	orderRouter
	skipped []command.SlotRange
}

func (*resultlessShard) Go(fn func()) { fn() }

func (*resultlessShard) storeFirst(o *outgoing, done lane.DoneFn) error {
	o.stored = command.SlotRange{To: router.Slots}
	res, err := o.retainedOrigin(command.Result{}, lane.ErrNoResult)
	done(res, 0, err)
	return nil
}

func (s *resultlessShard) routeOrdered(o *outgoing, done func(session.Outcome)) {
	s.skipped = append(s.skipped, o.stored)
	done(session.Outcome{})
}

// A small message goes to every shard. A large one skips its own shard, where it would use up its origin key
// without being retained, and the pump sends it again.
func TestARetainedMessageWithoutAResultIsRouted(t *testing.T) {
	for _, large := range []bool{false, true} {
		r := newOrderRig()
		shard := &resultlessShard{orderRouter: r.net}
		r.net = shard
		m := &command.Message{Topic: []byte("t"), QoS: 2, Retain: true}
		if large {
			m.Body = command.Body{Size: 1 << 20}
		}
		var got session.Outcome
		r.add(&outgoing{msg: m, raw: m.Append(nil), inc: 1}, 0, func(out session.Outcome) { got = out })
		if len(shard.skipped) != 1 || (shard.skipped[0].To > 0) != large || (got.Err != nil) != large {
			t.Errorf("large %v: routing skips %v, and the pump gets %v", large, shard.skipped, got.Err)
		}
	}
}
