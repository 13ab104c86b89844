package sim

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
)

// Crash cuts the network of all its nodes before it counts their crashes. A node may be starting between the two.
func TestCrashDuringAStartIsNoFailure(t *testing.T) {
	bubble(t, 102, func(t *testing.T, o Options) {
		w := formedWithDefaults(t, o, nil)
		m := w.nodes[0]
		w.Crash(false, 0, m)
		w.opt.Configure = func(*cluster.Config) { w.Hub.PowerOff(m.host) }
		w.Start(m)
		w.opt.Configure = nil
		w.Crash(true, 0, m)
		w.Start(m)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.failures) > 0 || m.node == nil {
			t.Errorf("running: %v, failures: %v", m.node != nil, w.failures)
		}
	})
}
