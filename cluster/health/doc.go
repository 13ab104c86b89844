// Package health says how this node and its cluster are. It answers without a majority, too.
//
//   - probes.go, node_checks.go: the checks of /livez, /startupz and /readyz, and those for operators.
//   - status.go, describe.go: the status of all nodes and groups.
//   - consistency.go: how new an answer of this node is.
//   - collector.go: the gauges of replicated state.
//
// # What it must not know
//
// HTTP. It changes nothing in the rooms that it looks at.
//
// # Goroutines
//
// A status has one for each other node, and joins them.
//
// # Lock order
//
// It has no lasting locks.
package health
