// Package transporttest provides an in-memory network for tests that use testing/synctest.
//
// A [Hub] is the network. A [Node] is one process on it, and implements transport.Network. Each pair of nodes
// has one link in each direction, which a test can cut, delay, throttle and heal. The network behaves like
// TCP as far as cluster tests need:
//
//   - Connections have unlimited buffers, so writes never block.
//   - A cut link holds data and connection attempts until it heals.
//   - Close delivers the data that was already written, and then EOF.
//   - Kill simulates a process crash: peers receive the data in flight, and then a reset. PowerOff simulates
//     a machine failure: peers receive nothing.
//   - The Node of a killed process can no longer listen or dial. The restarted process gets a new one from
//     Hub.Node.
//
// The network also carries datagrams ([PacketConn]). A link can drop, duplicate and reorder them, a cut link
// drops them all, and a socket can change its source address as behind a NAT.
//
// All waiting uses channels and timers, so a synctest bubble can detect when it is idle. Mutexes are leaves
// and are never held while waiting. The package has no goroutines; deadlines use time.AfterFunc.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
package transporttest
