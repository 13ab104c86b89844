// Package listener manages the MQTT listeners of a node. It binds the ports and passes their connections to
// the session server (ports.go). A listener refuses connections while it is paused or the node is out of
// service (socket.go). QUIC and MQTT-SN listeners are managed like those on TCP (udp.go).
//
// The package knows nothing about the cluster or MQTT packets. TLS and WebSocket belong to package transport,
// and the protocols on UDP to packages quicport, datagram and sn.
//
// # Goroutines
//
// Each TCP or QUIC listener has one goroutine that accepts connections until the listener is closed.
//
// # Locks
//
// The lock of a socket is never held together with another lock. The lock of a gate is held while the gate
// tells its port to take or refuse clients.
package listener
