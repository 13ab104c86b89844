// Package backup writes a consistent backup of all Raft groups as a stream, and restores such a backup into an
// empty cluster. DESIGN.md explains both protocols.
//
//   - backup.go runs on the node that writes a backup, and capture.go on the leaders that take the snapshots.
//   - restore.go checks and starts a restore, spool.go stores its file, and restore_fill.go loads the shards.
//   - splits.go keeps backups apart from splits, and repeats the splits of a backup before it is restored.
//   - date.go determines the age of a backup.
//   - questions.go registers the RPCs between these nodes.
//
// # What it must not know
//
// The file format belongs to package raftfsm. The control leader decides when a restore moves to its next
// phase (control/restore.go). Schedules and targets belong to cmd/flotilla/internal/backup/backupschedule and
// backupstore.
//
// # Goroutines
//
// Each capture has a goroutine that releases it when it is idle, and each backup has one that keeps its
// captures alive. A restore has three: they fill the shards, report progress and open the shards. A step that
// applies to all shards or nodes starts one goroutine for each and waits for them.
//
// # Lock order
//
// No lock is taken while another one is held. The only reader of a capture holds its lock while reading a page.
package backup
