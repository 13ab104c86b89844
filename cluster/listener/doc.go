// Package listener has the client ports of a node. It binds them and hands their connections to the session
// server (ports.go). A port refuses connections while it is paused or the node is away (socket.go).
//
// # What it must not know
//
// The cluster, and what a client says. TLS and WebSocket belong to package transport.
//
// # Goroutines
//
// One accepts for each port, until the port is closed.
//
// # Lock order
//
// The lock of a socket is taken alone.
package listener
