// Package backup takes one cut of all groups and streams it, and fills an empty cluster from such a file.
//
//   - backup.go, capture.go: the node that writes a backup, and the leaders that capture their groups.
//   - restore.go, spool.go, restore_fill.go: the checks of a restore, its file, and its way into the shards.
//
// # What it must not know
//
// The format of the file, which belongs to package raftfsm. The control leader decides on the steps of a
// restore (control/restore.go).
//
// # Goroutines
//
// One watches each capture. A backup has one that keeps its captures alive. A restore has one that fills the
// shards, one that reports the progress and one that opens the shards. A step for all shards starts one for
// each, and joins them.
//
// # Lock order
//
// Each lock is taken alone. The one reader of a capture holds its lock while it reads a page.
package backup
