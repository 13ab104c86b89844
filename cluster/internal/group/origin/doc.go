// Package origin routes the entries that originate in a shard: wills, QoS 2 and relayed messages, and commands
// for other shards, such as delivering a message of a shared subscription to a member in another shard. A
// Pump runs on the shard leader. It sends the entries in order, and tells the shard when all targets have
// confirmed them.
//
// A Pump reaches routes, lanes and links only through the Node interface, which its caller implements.
//
// # Goroutines
//
// Each pump has one goroutine for as long as this node leads the shard. Each large payload is transferred in
// its own goroutine, and one goroutine per target shard waits until all gateways have that shard's routes.
// They are started with Node.Go, so shutdown joins them.
//
// # Locks
//
// The pump's lock is acquired first: the pump holds it while it reads its state machine and the incarnation
// of the lanes. The lock of the per-key queues is never held together with another lock. Callbacks run
// without a lock.
package origin
