package resource

import "sync/atomic"

// Ledger counts the memory that clients cause, in three accounts. At the limit of an account, only the work that
// adds to that account waits or is refused. The zero Ledger has no limits.
type Ledger struct {
	// Input has the packets and requests in progress, with their copies.
	Input Input
	// Deliveries has the messages on their way to connected clients.
	Deliveries Deliveries
	// Stored has the stored state. It is measured periodically, because replicas cannot refuse a committed command.
	Stored Pool
	// Filters is the part of Stored that connections report: their copies of subscriptions.
	Filters atomic.Int64
}

// Deliveries is the account of the messages on their way to connected clients.
type Deliveries struct {
	// Buffers has the outboxes and the pages that were read for them. While it is full, Reserve has those of
	// clients that acknowledge their messages.
	Buffers, Reserve Pool
	// Live has the messages of fan-outs, each once. They cannot be read again, so they never wait for memory.
	Live Pool
	// Responses has the large responses of the admin API. See Response.
	Responses Pool
}

// Used returns the bytes in use.
func (d *Deliveries) Used() int64 {
	return d.Buffers.Used() + d.Reserve.Used() + d.Live.Used() + d.Responses.Used()
}

// NewLedger returns a Ledger whose accounts have these limits in bytes. 0 means no limit.
func NewLedger(input, deliveries, stored int64) *Ledger {
	l := &Ledger{Stored: Pool{Limit: stored}}
	l.Input.setLimit(input)
	d := &l.Deliveries
	d.Buffers.Limit, d.Reserve.Limit, d.Live.Limit = deliveries/8*5, deliveries/8, deliveries/4
	d.Responses.Limit = deliveries / 4
	return l
}
