// Package state implements the deterministic state machines of the Raft groups. Shard holds sessions, session
// queues (inboxes), shared subscriptions (shares), retained messages, and the messages that the shard
// publishes itself. Control holds nodes, replica placement and settings.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Determinism
//
// A state machine is a plain struct. Apply takes a log index and the bytes of an entry, and returns results
// and effects. The same log produces the same logical state on every replica (invariant I20), regardless of
// when a replica flushed, restarted or installed a snapshot. Apply therefore uses no clock, no randomness and
// no goroutines. Its output never depends on map order, and its only I/O is reading its own Store.
//
// # Time
//
// A shard's clock is the highest timestamp of any applied entry. Only a restore can set it back (see
// Shard.ClockStopped). A proposer stamps entries with Clock() plus the monotonic time with a quorum since then.
// It uses the wall clock only while Clock() is 0. A wrong wall clock on one node then has no effect (I12).
// Messages expire by a second timestamp, the message time, which also counts the time without a quorum.
// Only a Tick command acts on time, and NextDue reports when to propose the next one.
//
// # Storage
//
// The Raft log is the redo log of the Store. Changes stay in memory until WriteBack commits them in one
// batch, together with the applied index and the clock. A message that is acknowledged before then never
// reaches the store. The newest entries of each inbox stay in memory. Older entries are only in the store,
// and are read when they are fetched or acknowledged. DESIGN.md explains the layout and the reasons for it.
//
// # Goroutines and locks
//
// The package starts no goroutines. Only one goroutine at a time, the group's apply goroutine, may call
// Apply, WriteBack and Load. As the only writer, it reads the state without the lock and takes mu only to
// change it. All other methods may be called from any goroutine. mu is the only lock. It is not held during
// store I/O, with three exceptions that DESIGN.md explains (drop_oldest, shares and Load).
//
// The package does not depend on raft, client connections, gateways or the network.
package state
