package gateway

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestGoodbyes: who asks waits for a Disconnect that is under way, and for one that comes while the
// connection lives, but not long for one that does not come. Nothing is kept.
func TestGoodbyes(t *testing.T) {
	ref := command.SessionRef{SessionKey: command.SessionKey{ClientID: "c"}, Epoch: 7}
	for name, c := range map[string]struct {
		lives      bool
		begin, end time.Duration // when the Disconnect leaves and returns, negative: never
		want       time.Duration
	}{
		"unknown":         {false, -1, -1, 0},
		"under way":       {false, 0, 3 * goodbyeGrace, 3 * goodbyeGrace},
		"heard in time":   {true, goodbyeGrace / 2, 3 * goodbyeGrace, 3 * goodbyeGrace},
		"lives":           {true, -1, -1, goodbyeGrace},
		"ends long after": {true, 2 * goodbyeGrace, 3 * goodbyeGrace, goodbyeGrace},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, start := newGoodbyes(), time.Now()
				if c.begin == 0 {
					g.begin(&command.Disconnect{Ref: ref})
				} else if c.begin > 0 {
					time.AfterFunc(c.begin, func() { g.begin(&command.Disconnect{Ref: ref}) })
				}
				if c.end > 0 {
					time.AfterFunc(c.end, func() { g.end(ref) })
				}
				if err := g.wait(t.Context(), ref, c.lives); err != nil || time.Since(start) != c.want {
					t.Errorf("waited %v (%v), want %v", time.Since(start), err, c.want)
				}
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				_ = g.wait(ctx, ref, c.lives) // the client may be gone before the answer
				time.Sleep(10 * goodbyeGrace)
				synctest.Wait() // a sleep alone does not order the timers' writes before the reads below
				if len(g.m) != 0 {
					t.Errorf("kept %v", g.m)
				}
			})
		})
	}
}
