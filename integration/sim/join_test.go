package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// TestCrashesWhileANodeJoins crashes all nodes several times while two more are joining. Both must become
// members without an operator (I27).
func TestCrashesWhileANodeJoins(t *testing.T) {
	newSeedRun(t, 2).all(t, func(t *testing.T, o Options) *checker.Report {
		o.Nodes, o.Spares, o.Shards = 5, 2, 1
		w := formed(t, o)
		rng := rand.New(rand.NewPCG(o.Seed, 0x10))
		pause := func(longest time.Duration) { time.Sleep(time.Duration(rng.Int64N(int64(longest)))) }
		ops := newOperators(w, time.Time{})
		for round := range 6 {
			if round == 0 || round == 2 {
				ops.add()
			}
			pause(time.Second << rng.IntN(3))
			w.Crash(rng.IntN(2) == 0, rng.IntN(100), w.nodes...)
			for _, i := range rng.Perm(len(w.nodes)) {
				pause(time.Millisecond << rng.IntN(10))
				w.Start(w.nodes[i])
			}
		}
		w.Heal()
		if err := w.WaitReady(); err != nil {
			w.Failf("I27: not ready after the crashes: %v", err)
		}
		w.Close(false)
		return report(t, w)
	})
}
