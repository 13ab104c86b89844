// Package cluster puts a node together from the rooms below it, starts it and ends it. DESIGN.md lists the
// rooms, and each has a doc.go.
//
//   - node.go: Node and Start.
//   - wiring.go: which room needs which, and who takes the frames and questions of other nodes.
//   - boot.go: the steps from an identity to the first client.
//   - drain.go, settings.go: how the node follows what operators have decided.
//   - stop.go: the order of the end.
//
// Only this package changes the phase of the process (local/phase.go).
//
// # What it must not know
//
// HTTP, command line flags and MQTT packets. It decides nothing about a message, a member or a backup.
//
// # Goroutines
//
// This package starts those that run as long as the node. They end with the context of local.Node, whose Wait
// joins them. They follow the control group, the node's state and the settings, keep the lease, accept peers,
// look for takeovers and for replicas to drop, and copy events to the log.
//
// # Lock order
//
// It has no locks.
package cluster
