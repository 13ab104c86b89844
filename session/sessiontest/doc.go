// Package sessiontest provides test doubles for package session and the code that builds on it: an in-memory
// backend that implements all of session.Backend as a node does ([Cluster]), a buffered in-memory connection ([Pipe]) and a
// scripted client ([Client]).
//
// Production code must not import it. It works inside testing/synctest, because it sleeps only on timers and
// holds no lock across a blocking operation.
//
// It has no goroutines except the timers for wills, expiry and delayed messages, which Cluster.Close stops, and those
// of Faults.CursorTakes. Cluster.mu and the lock of a Stream are leaf locks, and are not held during calls to a server.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
package sessiontest
