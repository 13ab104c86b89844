// Package peer carries frames between nodes over ordered, multiplexed connections, called links.
//
// A node sends to another node through its outgoing link: a single connection that is dialled on demand and
// redialled with backoff. Requests and one-way frames go out on it, and replies come back on it. The other
// node uses its own outgoing link for its requests.
//
// # Guarantees
//
//   - The frames of a link are handled one at a time, in the order in which Send and Call accepted them. This
//     also holds across a reconnect: the old connection is finished before any frame of the new one is
//     handled.
//   - Nothing is sent twice. When a link breaks, queued and in-flight frames are dropped: each call fails
//     exactly once with ErrLinkDown, and one-way frames are counted. A caller that needs retransmission
//     numbers its frames, as lanes do.
//   - A frame on an idle link is written immediately. Frames that are queued during a write go out together
//     in the next one.
//   - Queues are bounded. Send and Call fail with ErrBusy when the queue to a node is full, and a server
//     stops reading requests while its replies are backed up.
//   - The declared length of a payload is checked before anything is allocated.
//
// The package does not interpret payloads and knows nothing about sessions, Raft or node discovery. Package
// cluster supplies the Dialer, whose connections have already exchanged their preamble.
//
// # Goroutines
//
// Each outgoing link has one goroutine that dials and then writes (Links.run) and, while it is connected, one
// that reads. For an incoming connection, the caller of Serve reads and calls the handlers, and one goroutine
// writes. Close stops and joins all of them. If a call is rejected immediately (the queue is full or closed),
// its done callback runs in a goroutine of its own.
//
// # Locks
//
// The lock order is Links.mu, link.mu, outbox.mu. No lock is held during I/O, a blocking channel operation, a
// handler or a callback.
package peer
