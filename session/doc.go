// Package session implements the MQTT server of one node: it handles client connections and passes their
// requests to the cluster.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Responsibilities
//
//   - The handshake: protocol versions, client ids, authentication and CONNACK.
//   - The QoS 0, 1 and 2 flows in both directions, including flow control and ordering.
//   - The trie of the filters of connected sessions, used for QoS 0 messages and clean sessions, and the
//     local members of shared subscriptions.
//   - Sending retained messages to new subscriptions (a replay), and pacing it.
//   - Reading streams for their subscribers, and storing their cursors.
//   - Session takeover within the node, keep-alive, slow consumers and draining.
//   - The authentication and authorization hooks. Packages auth and acl have the built-in implementations.
//   - Rechecking connections when permissions are revoked.
//   - What MQTT-SN needs beyond MQTT: topic IDs, will updates, sleep and wake (Device), and publishes without a
//     connection. Package cluster/internal/gateway/sn translates the packets.
//   - The session, the permissions and the delivery memory of a Kafka connection (Consumer). Package cluster/internal/gateway/kafka
//     speaks the protocol.
//   - Mapping errors to the reason codes of each protocol version.
//
// In this package, an inbox is a session queue stored in the cluster, and a share is a shared subscription.
// Persistent sessions are called durable, and clean sessions transient.
//
// # Components of a connection
//
// Conn dispatches packets, and runs CONNECT, SUBSCRIBE and the teardown. The rest is in its components, each in the
// files of its name. A component uses those after it in this list, and reaches the others only through an interface.
//
//   - reader turns the socket's input into packets, and updates the connection's keepalive.Entry. A largePacket
//     (input.go) holds the memory of a packet above 16 KiB.
//   - inbound admits or refuses publishes, acknowledges them in order, and applies backpressure.
//   - scheduler chooses among the inbox, the local queue, streams and retained messages. Its goroutine is the pump.
//   - sender is the only way to send a PUBLISH, and owns the in-flight window and the open jobs.
//   - writer encodes packets into the outbox (the send buffer), and writes that to the socket.
//   - lifecycle has the state of the CONNACK and of the close, and joins the goroutines.
//   - reporter passes each fact to the metrics, the log, the events, the journal, live traces and spans.
//   - connParams is what the CONNECT has established.
//
// # Out of scope
//
// The package knows nothing about Raft, shards, other nodes or HTTP. It reaches the cluster only through the
// interfaces in the backend*.go files, which package cluster/internal/gateway implements. All their methods are required,
// and package sessiontest implements them for tests.
//
// # Goroutines
//
// Server.wg counts all of them, and Stop waits for them.
//
//   - The reader: one per connection, unless the client is idle. It decodes and handles packets, and tears
//     the connection down.
//   - The writer: one per connection while its outbox has data.
//   - The pump: one per connection while the inbox, the local queue, a stream or a replay has messages and the
//     in-flight window has space.
//   - One per connection while it reads its inbox for held QoS 0 messages.
//   - One per connection while its replays wait for admission.
//   - One for each read of a stream's partition: four per connection, plus those that are overdue.
//   - One per connection while the cursors of its streams move.
//   - One per connection while it suspends, resumes or removes subscriptions because of the ACL.
//   - One per connection while it rechecks the authorizer's answers, and one per request for a QoS -1 publish.
//     A recheck or a reader with several requests starts up to 15 more, and waits for them.
//   - One per connection that waits for a rate limit or disk space while the reader answers pings. The reader waits for it
//     to exit.
//   - One per connection while its slow large packet moves to a file. The reader waits for it.
//   - One per Consumer, which discards what the server writes to its session. It ends with the session, and is not
//     counted.
//   - The keep-alive timer wheel: one per server while any connection has a keep-alive.
//
// Two timers run once a second and end by themselves, so Stop does not wait for them: the check for slow
// consumers while a connection has unacknowledged messages, and the sampler of topics while the load is high.
// A third one checks the connections that hold delivery memory (memory.go).
//
// # Lock order
//
// presence.mu (the newer connection's first), then Conn.mu, then the wheel's lock or connWatch.mu. Server.mu,
// Device.mu and the locks of the registry and the shares are leaves, and are never held together with
// Conn.mu. No lock is held across a blocking channel operation, a backend call, a hook or I/O. The exceptions
// are Authorizer, Rights, Events and TryWrite, which must not block. Backend callbacks may run on any goroutine,
// and take only Conn.mu. The locks of the trie, the memory pools and stuckSessions are leaves that may be taken
// under Conn.mu.
package session
