package payload

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestCourtesyRestsForOthers: a payload rests while others' messages commit, never for what it causes itself, and never
// for so long that it falls below the rate that is expected of it.
func TestCourtesyRestsForOthers(t *testing.T) {
	var heard atomic.Uint64
	c := courtesy{heard: &heard}
	for _, step := range []struct {
		others uint64
		took   time.Duration
		rest   time.Duration
	}{
		{0, 10 * time.Millisecond, 0},
		{courtesyOwn, 10 * time.Millisecond, 0},
		{courtesyOwn + 1, 10 * time.Millisecond, 20 * time.Millisecond},
		{0, 10 * time.Millisecond, 0},
		{100, time.Second, courtesyMost},
	} {
		heard.Add(step.others)
		if rest := c.restAfter(step.took); rest != step.rest {
			t.Errorf("%+v: rests %v", step, rest)
		}
	}
}

// TestCourtesyOfSockets: a payload rests once a part, and not where its client's network is slow.
func TestCourtesyOfSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heard atomic.Uint64
		c := courtesy{heard: &heard}
		pass := func(took time.Duration) time.Duration {
			heard.Add(10)
			time.Sleep(took)
			if rest := c.passed(command.PartSize / 2); rest != 0 {
				t.Errorf("half a part rests %v", rest)
			}
			rest := c.passed(command.PartSize / 2)
			time.Sleep(rest)
			return rest
		}
		for i, want := range []time.Duration{0, 2 * time.Millisecond, 2 * time.Millisecond} {
			if rest := pass(time.Millisecond); rest != want {
				t.Errorf("part %d rests %v, want %v", i, rest, want)
			}
		}
		if rest := pass(time.Second); rest != 0 {
			t.Errorf("a slow client's payload rests %v", rest)
		}
	})
}
