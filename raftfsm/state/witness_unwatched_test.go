package state

import (
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestUnwatchedDropsAreRecentAndBounded(t *testing.T) {
	var u unwatchedDrops
	now := 2 * UnwatchedPeriod.Milliseconds()
	u.add(command.SessionKey{ClientID: "old"}, 1, 1)
	for i := range maxUnwatched + 10 {
		u.add(command.SessionKey{ClientID: strconv.Itoa(i)}, 7, now)
	}
	u.add(command.SessionKey{ClientID: "0"}, 3, now)
	got := map[string]uint64{}
	u.report(now, func(f Fate) { got[f.Key.ClientID] = f.Seq })
	if _, unnamed := got[""]; !unnamed || len(got) != maxUnwatched+1 || got["0"] != 7 || got["old"] != 0 {
		t.Errorf("got %v", got)
	}
	u.report(now, func(f Fate) { t.Errorf("%+v is reported twice", f) })
}

type leaderWitness struct{ seen []Fate }

func (*leaderWitness) Watches(uint32) bool { return true }
func (w *leaderWitness) See(f *Fate)       { w.seen = append(w.seen, *f) }

func TestUnwatchedDropsAreReportedWithoutAnEntry(t *testing.T) {
	w := &leaderWitness{}
	s := &Shard{storage: storage{opts: Options{Witness: w}}}
	s.witness.unwatched.add(command.SessionKey{ClientID: "c"}, 7, 1)
	s.ReportUnwatched()
	if len(w.seen) != 1 || w.seen[0].Kind != FateUnwatched || w.seen[0].Seq != 7 {
		t.Errorf("got %+v", w.seen)
	}
}
