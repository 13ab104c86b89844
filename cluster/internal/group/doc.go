// Package group manages a node's Raft groups: its local replicas, its tasks as a shard leader, and its
// requests to leaders on other nodes. The main type is Set (set.go).
//
//   - control.go, replica.go, machine.go: the local replicas, and the effects of the entries that they apply.
//   - current.go: whether the view of the control group is current.
//   - configure.go: how the cluster's settings reach the shards.
//   - members.go: which changes of the control group are stored at once.
//   - slots.go, ask.go, lanes.go: finding the shard of a key and its leader, and sending commands there.
//   - routing.go, read.go, generation.go: the routing snapshot, and reads and route feeds across a split.
//   - lead.go: the tasks of a shard leader, which proposes ticks, distributes routes and cleans up after lost
//     nodes.
//   - tenure.go: a leadership, including that of a shard which has no Lead before its cut or its first settings.
//   - placement.go, handover.go: adding and removing replicas, and transferring leadership.
//   - sites.go: the sites and promotions that the Raft groups follow.
//   - lag.go: the lag of followers, and when they count as caught up.
//   - clock.go, message_time.go: the clock of a shard, and the time by which its messages expire.
//   - replay.go: what an entry counts towards a checkpoint.
//
// The package knows nothing about client connections and makes no control-plane decisions. It notifies higher
// layers through Observer and Gateway.
//
// # Goroutines
//
// Each lane has one goroutine, and so does each new replica until it becomes a voter. A Lead has five: the
// merger, the origin pump, duties, fencing and replicas. They are joined when the leadership ends, except
// when the node is killed, because their stores have failed then. Short-lived goroutines announce full
// session queues, resume sessions after a snapshot, and watch for a new leader while a request waits. The
// leader of a child has two until its cut: one waits for the cut, and one keeps the replicas. One goroutine
// tells the clocks of all replicas whether they have a quorum, and starts one for each voter that it has to ask.
// Another one reads the clocks of the peers, with at most one goroutine for each of them.
//
// # Locks
//
// The lock of a feedLag is acquired before that of its feed, and that of a stamper before those of the clocks, the
// group and the state machine. No other locks are nested, and none is held across a call to another node.
package group
