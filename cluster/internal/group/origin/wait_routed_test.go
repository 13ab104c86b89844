package origin

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// idleNode is a Node that has lanes and is never asked to send.
type idleNode struct{ Node }

func (idleNode) OriginLanes() uint64 { return 1 }
func (idleNode) Go(fn func())        { go fn() }

func idlePump() *Pump {
	return NewPump(1, state.NewShard(1, state.Options{}), idleNode{}, func([]byte, func(error)) {})
}

func TestDeposedLeaderConfirmsNothingOfItsSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		p := idlePump()
		go p.Run(ctx)
		if p.WaitRouted(ctx, []uint64{1})[0] || p.WaitOne(ctx, 1) == nil {
			t.Error("an entry that the shard has never had counts as routed")
		}
	})
}

func TestRetainedPublishWaitsForTheReportIfAResendWouldHarm(t *testing.T) {
	p := idlePump()
	for i, m := range []struct {
		topic string
		qos   byte
	}{{"a", 1}, {"a", 1}, {"b", 1}, {"c", 2}} {
		o := state.Originated{
			Seq: uint64(i + 1), Key: command.SessionKey{ClientID: m.topic}, Flags: command.Relay,
			Message: command.Message{QoS: m.qos, Retain: true},
		}
		p.start(&o, 1)
		p.answered(o.Seq, nil)
	}
	if got, want := p.routed([]uint64{1, 2, 3, 4}), []bool{true, false, true, false}; !slices.Equal(got, want) {
		t.Errorf("may be acknowledged: %v, want %v", got, want)
	}
	if wait := p.report(); wait != 0 {
		t.Errorf("the report is delayed by %v", wait)
	}
	if p.reported([]command.Range{{From: 1, To: 4}}, nil); len(p.lastRelay) != 0 {
		t.Errorf("topics left after the report: %v", p.lastRelay)
	}
}
