package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// TestIDsNeedAShare also holds that two leaders give an originated message the same id.
func TestIDsNeedAShare(t *testing.T) {
	id := func(seq uint64, shares ...uint32) command.MessageID {
		gw, _ := withOneLane(t)
		o := state.Originated{Message: command.Message{PublishedAt: 5}}
		gw.completeOrigin(&o, command.OriginKey{Shard: 1, Seq: seq}, publish.MatchOf(&router.Match{Shares: shares}))
		return o.Message.ID
	}
	if !id(1).IsZero() {
		t.Error("a message has an id without a share")
	}
	if first, again, next := id(1, 1), id(1, 2), id(2, 1); first != again || first == next {
		t.Errorf("ids %s and %s, then %s", first, again, next)
	}
}

func TestWillKeepsItsUsernameOnlyForAShare(t *testing.T) {
	gw, _ := withOneLane(t)
	for _, shares := range [][]uint32{nil, {1}} {
		o := state.Originated{Will: true, Username: "alice"}
		gw.completeOrigin(&o, command.OriginKey{}, publish.MatchOf(&router.Match{Shares: shares}))
		if o.Message.KeepUsername != (shares != nil) {
			t.Errorf("shares %v: %+v", shares, o.Message)
		}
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

// A small message goes to every shard. A large one skips its own shard, where it would use up its origin key
// without being retained, and the pump sends it again.
func TestARetainedMessageWithoutAResultIsRouted(t *testing.T) {
	for _, large := range []bool{false, true} {
		q := queuedMessage{outgoing: outgoingOf("t", command.OriginKey{Shard: 1, Seq: 1})}
		if large {
			q.Body = command.Body{Size: 1 << 20}
		}
		stored := publish.Stored{Path: publish.StoreFirst, Slots: command.SlotRange{To: router.Slots}}
		stored = q.storedForPump(stored, 1, command.Result{}, lane.ErrNoResult)
		got := q.Plan.Targets(publish.MatchOf(&router.Match{})).Outcome(stored)
		if stored.Err != nil || (stored.Slots.To > 0) != large || (got.Err != nil) != large {
			t.Errorf("large %v: stored %+v, and the pump gets %v", large, stored, got.Err)
		}
	}
}
