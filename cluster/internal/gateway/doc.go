// Package gateway implements session.Backend: it connects a node's MQTT sessions to the cluster.
//
//   - routing.go, lease.go: whether this node may serve and route, pausing publishes, and renewing the
//     leases.
//   - connect.go, handover.go, goodbye.go, takeover.go: attaching a connection to its session, and session
//     takeover.
//   - publish_gate.go, flow.go, predecessor.go, wills.go: ordering a connection's publishes after the earlier
//     connections of its client.
//   - sessions.go, gate.go: subscriptions, acknowledgements, and the conditions that delay a SUBACK or
//     CONNACK.
//   - publish.go, table.go, keyed.go: checking and matching a client's message. Package publish then decides its
//     path, its targets and its order.
//   - order_key.go: the waits of a connection's reader that keep the order of a queue's key.
//   - outgoing.go, sender.go, sender_forward.go, pending.go: acting on those decisions.
//   - forward_*.go: forwarding messages to subscribers on other nodes that have no session queue.
//   - origin_wait.go: the acknowledgements of publishes that a shard routes.
//   - origin.go: wills and other messages that originate in a shard.
//   - delivery.go, fetch.go, retained.go, replay.go: delivering messages from a shard to a subscriber.
//   - wake.go: recovering from lost wake-ups and failed fetches.
//   - switch.go: adopting a new slot map after a split.
//
// The package knows nothing about MQTT packets, control-plane decisions or the admin API.
//
// # Goroutines
//
// KeepLeases and WatchTakeovers each run on one goroutine, and so does each forward lane. Short-lived
// goroutines transfer large payloads, answer a fetch, poll a shard, check for takeovers, wait for the
// messages of a closed connection, watch for flows that stall, or delay a PUBREC.
// Most work runs on the goroutines of connections, lanes and state machines.
//
// # Locks
//
// Gateway.mu and the route table's lock are each acquired before a lane's lock. No other locks are nested, and
// none is held across a call to another node.
package gateway
