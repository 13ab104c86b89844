package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// lateWitness watches once its replica leads, and collects the queues that dropped messages before.
type lateWitness struct {
	leads     bool
	unwatched []string
}

func (w *lateWitness) Watches(uint32) bool { return w.leads }

func (w *lateWitness) See(f *state.Fate) {
	if f.Kind == state.FateUnwatched && f.Seq > 0 {
		w.unwatched = append(w.unwatched, f.Key.ClientID)
	}
}

func TestNewLeaderReportsUnwatchedDrops(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*shareRig)
		want    []string
	}{
		"empty session": {func(r *shareRig) { r.connect("a") }, nil},
		"session queue": {func(r *shareRig) {
			r.commit(sub(r.connect("a"), filters(1, "t")...))
			r.commit(pub("t", "x", 1))
		}, []string{"a"}},
		"returned to a deleted shared queue": {func(r *shareRig) {
			a := r.member("a", 1, room(9))
			r.publish(1, "1")
			r.commit(leaveWork(a))
		}, []string{work}},
	} {
		t.Run(name, func(t *testing.T) {
			var w lateWitness
			r := newShareRig(t, state.Options{Witness: &w})
			c.prepare(r)
			r.commit(command.AppendEndSession(nil, &command.EndSession{Key: key("a")}))
			w.leads = true
			r.commit(tick)
			if !slices.Equal(w.unwatched, c.want) {
				t.Errorf("got %q, want %q; dropped %+v", w.unwatched, c.want, r.s.Ledger().Dropped)
			}
		})
	}
}
