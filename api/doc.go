// Package api serves a node's HTTP admin API: /api/v1, health checks, metrics, the OpenAPI document, the
// dashboard and, for administrators, the profiler.
//
// # What it owns
//
// Paths, query parameters, problem bodies, the mapping from errors to HTTP statuses, and the gate, which
// authenticates callers and checks their roles. The types in the bodies come from api/view.
//
// # What it must not know
//
// Raft, sessions, client sockets and the command line. It calls a Node, which is a *cluster.Node or, in
// tests, an *apitest.Node. The files node*.go declare the methods that it needs. All of them are required, so
// the server never tests what a node implements.
//
// # Goroutines
//
// Server.Serve runs net/http's accept loop on the caller's goroutine, and net/http owns one goroutine per
// connection. Server.Shutdown stops and joins them. Health handlers never wait for another node.
//
// # Lock order
//
// No other lock is acquired while failures.mu or answers.mu is held.
package api
