package state_test

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestRecentConnectionsOutliveTheirSessions_I9(t *testing.T) {
	r := newRig(t, state.Options{})
	late := func(node string, age uint32) func(*command.Connect) {
		return func(c *command.Connect) {
			c.Node, c.Since, c.ExpiryS, c.OpenedAt, c.AgeMS = node, 1, 0, 1e6-int64(age), age
		}
	}
	wantAge := func(node string, least, most uint32) {
		t.Helper()
		r.writeBack()
		r.restart()
		if age := r.one(command.StaleEpoch, conn("a", late(node, 90_000))).AgeMS; age < least || age > most {
			t.Fatalf("the last connection is %d ms old, want %d to %d", age, least, most)
		}
	}
	r.one(command.OK, disc(r.connect("a", late("x", 60_000)), command.DisconnectNormal, 0))
	wantAge("x", 60_000, 61_000)
	wantAge("y", 60_000, 61_000)
	r.one(command.OK, disc(r.connect("a", late("x", 50_000)), command.DisconnectNormal, 0)) // x opened it later
	for round := range 9 {
		wantAge("y", 50_000, 51_000)
		var others [][]byte
		for i := range 1000 {
			others = append(others, conn(fmt.Sprint(round, "-", i)))
		}
		r.do(others...)
	}
	wantAge("y", 0, 1000) // it is forgotten, and counts as recent
	r.connect("a", func(c *command.Connect) { c.AgeMS = 7000 })
	wantAge("y", 7000, 8000)
}

func TestConnectionFromBeforeTheUpgradeCountsAsRecent_I9(t *testing.T) {
	r := newRig(t, optionsAt(18))
	r.connect("a")
	set := r.s.Settings()
	set.FeatureLevel = 19
	r.one(command.OK, configureCmd(set))
	for _, other := range []string{"b", "c"} {
		if age := r.one(command.StaleEpoch, conn("a", func(c *command.Connect) { c.Since = 1 })).AgeMS; age > 1000 {
			t.Errorf("a connection that was just made is %d ms old", age)
		}
		r.connect(other)
	}
}
