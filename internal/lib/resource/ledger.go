package resource

import "context"

// SmallInput is the size in bytes up to which a packet or a request needs no reservation. A connection may always
// buffer that much, so small input never waits for large input.
const SmallInput = 16 * kib

// Ledger counts the memory that clients cause, in three accounts. At the limit of an account, only the work that
// adds to that account waits or is refused. The zero Ledger has no limits.
type Ledger struct {
	// Input has the packets and requests in progress, with their copies. They reserve their memory before they are
	// read. Whoever holds a reservation must not wait for another one, and must give way if its sender is slow while
	// others wait.
	Input Pool
	// Deliveries has the messages on their way to connected clients.
	Deliveries Deliveries
	// Stored has the stored state. It is measured periodically, because replicas cannot refuse a committed command.
	Stored Pool
}

// Deliveries is the account of the messages on their way to connected clients.
type Deliveries struct {
	// Buffers has the outboxes and the pages that were read for them. While it is full, Reserve has those of
	// clients that acknowledge their messages.
	Buffers, Reserve Pool
	// Live has the messages of fan-outs, each once. They cannot be read again, so they never wait for memory.
	Live Pool
}

// Used returns the bytes in use.
func (d *Deliveries) Used() int64 { return d.Buffers.Used() + d.Reserve.Used() + d.Live.Used() }

// NewLedger returns a Ledger whose accounts have these limits in bytes. 0 means no limit.
func NewLedger(input, deliveries, stored int64) *Ledger {
	l := &Ledger{Input: Pool{Limit: input, FIFO: true}, Stored: Pool{Limit: stored}}
	d := &l.Deliveries
	d.Buffers.Limit, d.Reserve.Limit, d.Live.Limit = deliveries/8*5, deliveries/8, deliveries/4
	return l
}

type reservationKey struct{}

// WithReservation marks work that holds a reservation of input. Such work must not wait for memory, because only its
// end frees what it holds.
func WithReservation(ctx context.Context) context.Context {
	return context.WithValue(ctx, reservationKey{}, true)
}

// HasReservation reports whether ctx descends from a result of WithReservation.
func HasReservation(ctx context.Context) bool { return ctx.Value(reservationKey{}) != nil }
