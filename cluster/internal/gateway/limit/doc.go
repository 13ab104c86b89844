// Package limit implements resource limits. Before anything is proposed, it decides whether this
// node can accept a client, a publish or a subscription.
//
//   - watch.go, memory.go, disk.go: memory and disk watermarks.
//   - survey.go: measuring what the replicas store, and how much it has grown.
//   - shortage.go, shortage_refuse.go: finding what fills a disk, and holding back its publishes.
//   - forecast.go: warning days before a disk is full.
//   - stored.go, stored_survey.go: limiting the memory of stored state, and finding who fills it.
//   - stored_returning.go: admitting a client that restores what it had.
//   - stored_evict.go: deleting empty, abandoned sessions while the stored state is full.
//   - settings.go: passing the cluster's settings to the session server and the shards.
//   - reclaim.go: reclaiming the disk space of deleted messages and old log entries.
//   - full.go, inbox.go, squeeze.go: session queues that are filling up.
//   - retained.go, subscriptions.go: limits on retained messages, shared subscriptions and + wildcard
//     patterns.
//
// To add a limit, add a file here, a check in Guard.AdmitClient or Guard.Judge (guard.go) or in
// subscriptions.go, and a setting in package setting.
//
// Guard delegates tenant quotas to package quota. Per-connection limits belong to package session, and limits
// that all replicas must agree on to raftfsm/state. The package does not route messages.
//
// # Goroutines
//
// One goroutine monitors memory and session queues, and a second one the disk. They start short-lived ones that
// count retained messages. A third one reclaims disk space, and waits for
// snapshots and compactions. A fourth one surveys the stored messages while the disk fills.
// A fifth one estimates the memory of stored state, and a sixth one deletes unused sessions.
//
// # Locks
//
// No two locks are held together. The lock of retainedLimit is held while other shards are queried, so that
// one count serves all waiting publishes.
package limit
