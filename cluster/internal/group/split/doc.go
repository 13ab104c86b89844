// Package split does what the leaders of the two shards must do in a split: copy the parent to the child, keep
// the child up to date, freeze the parent, and then cut both or thaw the parent. The control group decides
// between those two outcomes. DESIGN.md describes the protocol as a whole.
//
//   - driver.go: compares each group that this node leads with the control view, and takes the missing step.
//   - attempt.go: one attempt on the parent's leader, from the capture to the decision.
//   - spool.go: the entries that the child still lacks, and the backpressure that bounds them.
//   - room.go: the disk space that a copy needs, and its check during an attempt.
//   - status.go: the questions that the parent's leader and the control leader ask.
//
// The package plans nothing and keeps no state that a later leader would need. Package control plans splits.
//
// # Goroutines
//
// Run has one goroutine, and starts one more for each group that needs a step. The node joins them. An attempt
// starts and joins one for each node of the child.
//
// # Locks
//
// The locks of the Driver and of a spool are never nested. The apply goroutine acquires that of the spool.
package split
