// Package admin answers what operators ask about clients, sessions, subscriptions, shares, retained messages,
// events, listeners and replicas. Each subject has a file of its name, with the side that asks and the side
// that answers. Its records are those of api/view.
//
// # What it must not know
//
// HTTP and access rights, which belong to package api. Members, settings and keys belong to package control,
// checks and status to package health.
//
// # Goroutines
//
// One runs for each kick of many clients. A question to all nodes has one for each, and joins them.
//
// # Lock order
//
// The locks of auditRing and kicks are taken alone.
package admin
