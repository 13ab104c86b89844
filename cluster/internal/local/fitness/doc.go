// Package fitness decides which nodes may lead, receive replicas and serve clients. DESIGN.md gives the reasons.
//
//   - report.go, codec.go: what a node measures and tells the others.
//   - symptom.go: the faults that a set of reports shows.
//   - episode.go: for how long each of them has lasted.
//   - decide.go, plan.go: the verdicts, and the checks that keep a remedy from causing an outage.
//   - zones.go: which side yields when the route between two zones fails.
//   - result.go: what the rest of the node reads.
//
// # What it must not know
//
// Clocks, connections and Raft. Decide is a pure function; package gossip supplies its input.
//
// # Goroutines
//
// None.
//
// # Lock order
//
// The package has no locks. Reports, states and results are immutable.
package fitness
