package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestUnansweredConnect_I15 withdraws two CONNECTs in a row, with restarts between the commands. The earlier will
// must be published once, at the time at which it was due.
func TestUnansweredConnect_I15(t *testing.T) {
	willOn := func(topic string, delay uint32) func(*command.Connect) {
		return func(c *command.Connect) {
			c.ExpiryS, c.DueWill, c.Username = 3600, true, topic
			c.HasWill, c.Will = true, command.Will{Message: msg(topic, "gone", 1), DelayS: delay}
		}
	}
	for name, tc := range map[string]struct {
		lost, clean bool
		delay       uint32
		early       []string
	}{
		"pending will":           {lost: true, delay: 10},
		"takeover":               {delay: 10},
		"takeover without delay": {early: []string{"old"}},
		"clean start":            {lost: true, clean: true, delay: 10, early: []string{"old"}},
		"due between attempts":   {lost: true, delay: 2, early: []string{"old"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, state.Options{})
			expect := func(ms int64, want ...string) {
				t.Helper()
				r.now += ms
				r.one(command.OK, tick)
				var got []string
				wills, _ := r.s.WillsInFlight(key("a"), 100)
				for _, w := range wills {
					got = append(got, w.Topic)
				}
				if !slices.Equal(got, want) {
					t.Fatalf("wills %q, want %q", got, want)
				}
			}
			if ref := r.connect("a", willOn("old", tc.delay)); tc.lost {
				r.one(command.OK, disc(ref, command.DisconnectLost, 0))
			}
			for range 2 {
				ref := r.connect("a", willOn("new", 0), func(c *command.Connect) { c.CleanStart = tc.clean })
				r.writeBack()
				r.restart()
				r.now += 4000
				r.one(command.OK, disc(ref, command.DisconnectUnanswered, 0))
			}
			expect(1000, tc.early...)
			expect(1500, "old")
			expect(7200_000, "old")
			if user := r.s.Origins(0, 1)[0].Username; user != "old" {
				t.Errorf("the will is published as user %q", user)
			}
		})
	}
}
