// Package lease tracks the validity of leases. A gateway holds two: the node lease, which says that the node
// is up, and the short routing lease, which lets it match publishes against its route table (I5).
//
//   - lease.go, routing.go: Lease, the gateway's side of both leases.
//   - ledger.go, expiries.go: the control leader's record of the leases of all gateways.
//   - grant.go: the requests and replies between the two sides.
//
// The package neither sends requests nor acts on an expired lease; see gateway/lease.go and
// control/leases.go.
//
// It has no goroutines. The locks of a Ledger and of Expiries are never nested. A Lease has no lock, because
// it is read for every message.
package lease
