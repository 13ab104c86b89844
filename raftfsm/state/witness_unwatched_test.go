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
