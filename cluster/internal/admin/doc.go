// Package admin implements operator requests for clients, sessions, subscriptions, shared subscriptions,
// retained messages, events, listeners and replicas. Each subject has its own file, which contains both the
// calling and the serving side of its RPCs. Results are api/view types.
//
// # What it must not know
//
// HTTP and permissions, which belong to package api. Members, settings and keys belong to package control,
// and checks and status to package health.
//
// # Goroutines
//
// Each bulk kick runs on its own goroutine. A request to all nodes starts one per node and joins them.
// A sorted or filtered list of sessions starts and joins up to shardsAtOnce.
// A bulk removal starts and joins one for each session of a batch.
//
// # Lock order
//
// The lock of kicks is never held together with another lock. A token of scans is taken before a turn, and a turn
// before the lock of a shard.
package admin
