// Package quicport carries MQTT over QUIC: a listener ([Open]) and a dialer ([Dial]). Both return a net.Conn with
// ordinary MQTT packets, so that sessions, logins and acknowledgements have one implementation for all transports.
//
// The first bidirectional stream of a connection is its control stream. A client may open data streams beside it.
// [Conn] merges their packets into one byte stream, and sends each answer on the stream of its request. DESIGN.md
// has the reasons.
//
// # Out of scope
//
// The package validates no MQTT packet and answers none. transport.PacketPort owns the socket, the certificates,
// the admission of new clients and the metrics.
//
// # Files
//
//	port.go, accept.go   the listener, and the path from the first datagram to Accept
//	filter.go, ids.go    datagrams that are dropped before quic-go sees them, and connection IDs
//	conn.go              the net.Conn of the server, and how it closes
//	merge.go, input.go   from the streams to Read
//	write.go, routes.go  from Write to the streams
//	framer.go            packet boundaries
//	dial.go, client.go   the client
//
// # Goroutines
//
// A Port has one that accepts connections. Each connection has one that accepts streams, and one for each stream
// that reads it, besides the two of quic-go. Port.Close waits for all of them. A ClientConn has one that reads, and one
// from its Close until the connection has ended, which takes at most a second.
//
// # Locks
//
// Conn.mu, input.mu and routes.mu are never nested, and none is held while a stream is read or written.
package quicport
