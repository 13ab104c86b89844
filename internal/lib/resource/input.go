package resource

import (
	"context"
	"sync/atomic"
)

// SmallInput is the size in bytes up to which a packet or a request needs no reservation. A connection may always
// buffer that much, so small input never waits for large input.
const SmallInput = 16 * kib

// Input is the account of the packets and requests in progress. They reserve their memory before they are read. The
// holder of a reservation must not wait for another one, and must give way if its sender is slow while others wait.
//
// Each of three size classes has an equal share, so that a reading does not wait for a fleet's pictures, nor a picture
// for a batch.
type Input struct {
	// Limit is that of all classes together, or 0.
	Limit   int64
	classes [3]Pool
}

func (in *Input) setLimit(limit int64) {
	in.Limit = limit
	for i := range in.classes {
		in.classes[i].Limit, in.classes[i].FIFO = (limit+2)/3, true
	}
}

// For returns the pool for a packet or a request of this size in bytes.
func (in *Input) For(size int) *Pool {
	switch {
	case size < 64*kib:
		return &in.classes[0]
	case size < 512*kib:
		return &in.classes[1]
	}
	return &in.classes[2]
}

// Used returns the bytes in use.
func (in *Input) Used() int64 { return in.sum((*Pool).Used) }

// Waiting returns the number of packets and requests that wait for a reservation.
func (in *Input) Waiting() int64 { return in.sum((*Pool).Waiting) }

func (in *Input) sum(value func(*Pool) int64) (n int64) {
	for i := range in.classes {
		n += value(&in.classes[i])
	}
	return n
}

type reservationKey struct{}

type reservation struct {
	pool    *Pool
	gaveWay atomic.Bool
}

// WithReservation marks work that holds a reservation in a pool of input. Such work must not wait for memory, because
// only its end frees what it holds.
func WithReservation(ctx context.Context, p *Pool) context.Context {
	return context.WithValue(ctx, reservationKey{}, &reservation{pool: p})
}

// HasReservation reports whether ctx descends from a result of WithReservation.
func HasReservation(ctx context.Context) bool { return ctx.Value(reservationKey{}) != nil }

// GivesWay reports whether work must end instead of beginning a long wait, because others wait for its reservation. After
// that it always reports true, so that no later part of the work passes a refused one.
func GivesWay(ctx context.Context, waits bool) bool {
	r, ok := ctx.Value(reservationKey{}).(*reservation)
	if ok && waits && r.pool.Contended() {
		r.gaveWay.Store(true)
	}
	return ok && r.gaveWay.Load()
}
