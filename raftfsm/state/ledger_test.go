package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// checkLedger checks the balance that each shard has at any time.
func checkLedger(t tester, shards ...*state.Shard) {
	t.Helper()
	for _, s := range shards {
		if l := s.Ledger(); l.Unaccounted() != 0 {
			t.Fatalf("shard %d cannot account for %d messages: %+v", s.ID(), l.Unaccounted(), l)
		}
	}
}

// checkTransfers checks the balance that all shards have together while no cross-shard command is in flight.
func checkTransfers(t tester, shards ...*state.Shard) {
	t.Helper()
	var in, out uint64
	for _, s := range shards {
		l := s.Ledger()
		if l.Partial {
			return
		}
		in, out = in+l.TransferredIn, out+l.TransferredOut
	}
	if in != out {
		t.Fatalf("%d messages have left a queue for another, but %d have arrived", out, in)
	}
}

func TestLedgerOpensWithExistingQueues(t *testing.T) {
	r := newShareRig(t, optionsAt(13))
	a := r.member("a", 1, room(2))
	r.publish(1, "1", "2", "3", "4")
	r.commit(ack(a, 1, 1))
	r.commit(configureCmd(command.ShardSettings{}))
	r.commit(ack(a, 2, 2))
	r.restartCold()
	want := state.Ledger{Entered: 3, TransferredIn: 1, TransferredOut: 1, Completed: 1, Queued: 2, Partial: true}
	if got := r.s.Ledger(); got != want {
		t.Fatalf("ledger %+v, want %+v", got, want)
	}
}

func (w *splitWorld) checkLedgers() {
	w.pump()
	var all []*state.Shard
	for _, sh := range w.shards {
		all = append(all, sh.s)
	}
	checkLedger(w.t, all...)
	checkTransfers(w.t, all...)
}
