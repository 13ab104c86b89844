// Package qos tracks the QoS 1 and QoS 2 state of one connection: packet ids, the in-flight window, the order
// of acknowledgements, the ids of inbound QoS 2 publishes, the Receive Maximum in both directions, and topic
// aliases.
//
//   - Outbound: [Window] tracks deliveries from the session queue by sequence number, and connection-scoped
//     deliveries by [IDs]. [AliasOut] assigns topic aliases, and [Pace] sizes the window of a client that has set none.
//   - Inbound: [Inbound] tracks the Receive Maximum and the QoS 2 ids, [AckRing] releases acknowledgements in
//     the order of their packets, and [AliasIn] resolves topic aliases.
//
// The outbound quota is computed from the entries in flight, not kept in a separate counter, so no code path
// can forget to release it. Inbound, an acknowledgement releases the quota of its publish exactly once, and
// each QoS 2 id records whether it used any.
//
// The package knows only the ids of packets. It must not do I/O, read a clock or start a goroutine.
//
// # Goroutines and locks
//
// It has none. No type is safe for concurrent use; the owning connection provides the lock.
package qos
