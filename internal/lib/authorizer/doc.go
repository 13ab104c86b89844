// Package authorizer caches the answers of an external service that decides the publishes and subscriptions for
// which no ACL rule matches. DESIGN.md explains how connections use them.
//
// # Out of scope
//
// The package knows nothing about HTTP, ACL rules, connections or other nodes.
//
// # Goroutines and locks
//
// A request runs on its caller's goroutine. Cache.mu is a leaf, and is not held during a request.
package authorizer
