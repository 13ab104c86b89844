package lookup

import (
	"context"
	"sync"
	"sync/atomic"
)

// A message is charged from when it is queued until it has an outcome. The limit for each publisher keeps
// one whose holders or shards are slow from blocking the others.
const (
	// PublisherBytes is the size of a publisher's messages at which its next one has to wait.
	PublisherBytes = 1 << 20
	// TotalBytes is the size of all messages at which every publisher has to wait.
	TotalBytes = 64 << 20
)

// Publisher identifies a client.
type Publisher struct{ Tenant, ClientID string }

// Budget applies backpressure to the publishers whose messages need lookups. The zero value is ready for use.
type Budget struct {
	total atomic.Int64

	mu       sync.Mutex
	accounts map[Publisher]*account // only those that are charged
	room     chan struct{}          // closed when total falls below TotalBytes; nil while nobody waits
}

type account struct {
	bytes int
	room  chan struct{} // closed when bytes falls below PublisherBytes; nil while nobody waits
}

// Bytes returns the size of the messages that are charged.
func (b *Budget) Bytes() int64 { return b.total.Load() }

// Wait blocks while the publisher or the node is at its limit. After a wait it fails if ctx has ended.
func (b *Budget) Wait(ctx context.Context, p Publisher) error {
	for b.total.Load() >= PublisherBytes {
		room := b.full(p)
		if room == nil {
			break
		}
		select {
		case <-room:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

// full returns the channel on which a publisher has to wait, or nil.
func (b *Budget) full(p Publisher) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	room := &b.room
	if a := b.accounts[p]; a != nil && a.bytes >= PublisherBytes {
		room = &a.room
	} else if b.total.Load() < TotalBytes {
		return nil
	}
	if *room == nil {
		*room = make(chan struct{})
	}
	return *room
}

// Charge adds a message, even above the limits. size must be above 0.
func (b *Budget) Charge(p Publisher, size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.accounts[p]
	if a == nil {
		if a = new(account); b.accounts == nil {
			b.accounts = map[Publisher]*account{}
		}
		b.accounts[p] = a
	}
	a.bytes += size
	b.total.Add(int64(size))
}

// Release removes a message that was charged.
func (b *Budget) Release(p Publisher, size int) {
	var own, all chan struct{}
	b.mu.Lock()
	a := b.accounts[p]
	if a.bytes -= size; a.bytes < PublisherBytes {
		own, a.room = a.room, nil
	}
	if b.total.Add(-int64(size)) < TotalBytes {
		all, b.room = b.room, nil
	}
	if a.bytes == 0 {
		delete(b.accounts, p)
	}
	b.mu.Unlock()
	for _, room := range [...]chan struct{}{own, all} {
		if room != nil {
			close(room)
		}
	}
}
