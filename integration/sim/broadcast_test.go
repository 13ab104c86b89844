package sim

import "testing"

func TestBroadcastLogs(t *testing.T) {
	bubble(t, 2, func(t *testing.T, o Options) {
		o.mix.broadcastThreshold = 2
		w := NewWorld(t, o)
		w.Run(0)
		report(t, w)
		if !w.usedLogs.Load() {
			t.Error("no broadcast log had an entry")
		}
	})
}
