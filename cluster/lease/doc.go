// Package lease counts the time of leases. A Lease is the right of this gateway to route and acknowledge
// (I5). A Ledger is what the control leader knows of the leases of all gateways.
//
// # What it must not know
//
// How a renewal travels, and what follows from a lost lease. See gateway/lease.go and control/leases.go.
//
// # Goroutines
//
// It has none.
//
// # Lock order
//
// The lock of a Ledger is taken alone. A Lease has no lock, because each message reads it.
package lease
