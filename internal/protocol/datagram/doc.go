// Package datagram carries the datagrams of a UDP listener, in plaintext or inside DTLS 1.2, and dials such a
// listener. It knows nothing of the protocol inside the datagrams, and must not depend on sessions or on the
// cluster. DESIGN.md explains the decisions.
//
// [Open] reads the socket of a [transport.PacketPort] and passes each datagram to a [Handler], together with
// the [Link] that answers it. A plain link is only a pair of addresses. A DTLS link is an association, which
// the port keeps in a table.
//
// Goroutines: one reader for each port, which never waits for a peer. An association has one goroutine, and
// pion/dtls three more, during its handshake and while records flow. A silent association is parked and has
// none. [Port.Close] joins them.
//
// Queues: each association queues at most queueRecords records and queueBytes bytes for pion/dtls. The reader
// drops and counts what does not fit.
//
// Lock order: association.connMu or table.mu, never both, then association.mu. No lock is held while the
// package calls the Handler, the KeyFunc or the admission. connMu is held across a write to the socket, which
// does not wait for the peer.
package datagram
