// Package clustertest starts nodes inside a test process, connects clients to them and waits for their
// states. The external tests of the cluster packages use it. With -short, a test that starts a node is
// skipped.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Simulated time
//
// Most tests run in [Simulate], where elections, leases and timeouts take no real time:
//
//	func TestTakeover(t *testing.T) { clustertest.Simulate(t, testTakeover) }
//
//	func testTakeover(t *testing.T) {
//		nodes, _ := clustertest.Form(t, 3, nil)
//		...
//	}
//
// Such a test must open its connections with [Dial], [Connect] or [Network], and must stop all its nodes. It
// cannot call t.Run, so a table test uses [SimulateSubtest] for each case.
//
// A test stays on the real clock and calls t.Parallel in these cases:
//
//   - It needs real sockets: for an HTTP server, for a client's IP address, or because a write must block.
//   - It depends on the time that work takes, or on the garbage collector.
//   - It tries to hit a race between goroutines. The simulated clock advances only when all goroutines wait,
//     so a timer or a packet rarely interrupts running code.
//   - Its subtests share a cluster.
package clustertest
