// Package backupschedule takes a cluster's scheduled backups and deletes the old ones. Every node with a
// backup section runs a scheduler. The schedulers have no replicated state: the file names in the target say
// when the last backup was taken, and the nodes' status reports say who takes the next one.
// cluster/internal/control/backup/DESIGN.md gives the reasons.
//
// The package does not know the command line, or how a target stores its files.
//
// # Goroutines and locks
//
// One goroutine runs the schedule, and a second one verifies a backup while it is written. scheduler.mu guards
// the state that status requests and metrics read. It is never held during I/O.
package backupschedule
