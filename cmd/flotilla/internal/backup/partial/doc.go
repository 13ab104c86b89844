// Package partial restores a tenant, a stream, a queue or retained messages from a backup into a running cluster.
// Read verifies the backup and keeps it in a temporary file, Archive.Select finds the part, and Plan.Check and Plan.Run
// compare it with the cluster and import it. docs/backup.md has the rules, and DESIGN.md their reasons.
//
// # What it must not know
//
// Flags, terminals, and where a backup is stored. It reads records only through raftfsm/state, and reaches the cluster only
// through an API client.
//
// # Goroutines and lock order
//
// The package has no goroutines or locks.
package partial
