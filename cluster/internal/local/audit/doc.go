// Package audit stores the audit log and replicates it to every permanent node, without Raft. DESIGN.md
// explains why. Package api decides what is audited; this package must not depend on it.
//
// set.go holds the entries and applies the retention limits, file.go stores them, log.go records and lists
// them, and replicate.go exchanges them with other nodes.
//
// # Goroutines
//
// The node runs Log.Write, the only writer of the file, and Log.Follow, which pulls from other nodes. Calls
// that contact several nodes start a goroutine for each, and join them before they return.
//
// # Locks
//
// Log.mu is never held across I/O or together with another lock.
package audit
