package clustertest

import (
	"os"
	"runtime/pprof"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const (
	// loopback is the only host of the simulated network, so that addresses look as they do on the real one.
	loopback = "127.0.0.1"
	// linkDelay lets the clock advance while a test sends requests in a loop. Each write takes up to twice as
	// long, which varies the order of events on different connections.
	linkDelay = 200 * time.Microsecond
	// hangLimit is the real time after which a simulation counts as hung.
	hangLimit = 5 * time.Minute
)

// networks maps the context of each running simulation to its network. It is a package variable because
// Config receives only the test, and a test cannot carry values.
var networks sync.Map

// Simulate runs a test on the clock of testing/synctest and on an in-memory network, in parallel with other
// tests. The clock starts at the real time, and the disk is the real one.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	t.Parallel()
	watchdog := time.AfterFunc(hangLimit, func() {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // the panic follows in any case
		panic(t.Name() + " hangs: simulated time stops while a goroutine runs, or waits for a mutex or a real socket")
	})
	defer watchdog.Stop()
	now := time.Now().Round(0)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		hub := transporttest.NewHub()
		hub.SetDelay(loopback, loopback, linkDelay, linkDelay)
		networks.Store(t.Context(), hub.Node(loopback))
		t.Cleanup(func() {
			networks.Delete(t.Context())
			time.Sleep(time.Minute) // clients notice that the nodes have stopped, and their goroutines exit
		})
		test(t)
	})
}

// SimulateSubtest is t.Run with [Simulate] for the subtest.
func SimulateSubtest(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Simulate(t, test) })
}

// Network returns the network of a test's nodes: the in-memory one inside [Simulate], and otherwise TCP.
func Network(t testing.TB) transport.Network {
	if network, ok := networks.Load(t.Context()); ok {
		return network.(transport.Network)
	}
	return transport.TCP{}
}
