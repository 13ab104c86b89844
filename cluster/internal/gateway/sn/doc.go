// Package sn is the MQTT-SN 1.2 gateway of a node. It receives datagrams from package datagram, and presents each
// active or awake device to session.Server as an MQTT 5 connection with a Receive Maximum of 1.
//
// # Responsibilities
//
//   - The table of devices. A peer is a link and, behind a forwarder, a wireless node ID.
//   - CONNECT with its will dialogue, topic registration in both directions, subscriptions and will updates.
//   - Retransmission, and recognizing the retransmissions of devices.
//   - Sleep and wake. A sleeping device has no entry in the table.
//   - SEARCHGW, QoS -1, and the answer to peers without a connection.
//
// # Out of scope
//
// The package stores nothing that must outlive a connection: topic IDs, wills and sleep belong to the session,
// and every acknowledgement comes from session.Server after its commit. Logins, ACLs, quotas and the keep alive
// are the server's too. The package knows nothing about Raft, sockets or DTLS.
//
// # Goroutines
//
// An idle device has none, here or in the server. Close waits for these:
//
//   - One per device while it has work. The socket's reader does the first step itself.
//   - One per call that waits for a commit: at most three per connection.
//   - One per gateway while QoS -1 messages wait.
//
// # Lock order
//
// Gateway.mu, then device.mu. The locks of the pipe, of recent and of the QoS -1 queue are leaves. No lock is held
// while a device runs, so none is held across a call to the server or a link.
package sn
