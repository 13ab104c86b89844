// Package gossip measures this node, exchanges fitness reports with the other nodes, and publishes the decisions
// of package fitness through local.Node.Fitness.
//
//   - agent.go: one round of measuring and deciding.
//   - exchange.go: the reports of the other nodes, and the request that carries them.
//   - probe.go: the delay of each link.
//   - alarm.go: the alarms that follow from the decisions.
//
// # What it must not know
//
// What a verdict leads to. The gateway, the groups, placement and health each read the result.
//
// # Goroutines
//
// [Agent.Run] runs until the node stops. It has at most one request in flight to each peer, on its own goroutine.
// None of them touches the disk.
//
// # Lock order
//
// Agent.mu is the only lock, and no other is taken under it.
package gossip
