package session

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// smallPage is the size of a page while memory is scarce. A page of that size never waits for memory.
const smallPage = 16 << 10

// deliveryMemory is the ledger's account of deliveries. DESIGN.md describes the rules.
type deliveryMemory struct {
	*resource.Deliveries
	holders connWatch
}

func (m *deliveryMemory) init(ledger *resource.Ledger, reg prometheus.Registerer) {
	m.Deliveries = &ledger.Deliveries
	m.holders.every, m.holders.visit = memoryCheckEvery, (*scheduler).checkMemory
	if reg == nil {
		return
	}
	gauge := func(name, help string, value func() int64) {
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 { return float64(value()) }))
	}
	gauge("flotilla_delivery_memory_bytes", "Bytes of the memory budget that hold messages for connected clients.", m.Used)
	gauge("flotilla_deliveries_waiting", "Reads of stored messages that wait because other clients hold the memory for deliveries.", m.Buffers.Waiting)
	gauge("flotilla_input_memory_bytes", "Bytes of the memory budget that are reserved for large packets and requests in progress.", ledger.Input.Used)
	gauge("flotilla_input_memory_limit_bytes", "Reserved input at which further large packets and requests wait. 0 means no limit.",
		func() int64 { return ledger.Input.Limit })
	gauge("flotilla_input_waiting", "Large packets and requests that wait because others hold the memory for input.", ledger.Input.Waiting)
}

func (m *deliveryMemory) limited() bool { return m.Buffers.Limit > 0 }

// scarce reports whether connections must keep their buffers small.
func (m *deliveryMemory) scarce() bool {
	return m.Buffers.Used() > m.Buffers.Limit/2 || m.Live.Used() > m.Live.Limit/2
}

// sharedBytes is memory that several connections refer to. It counts once, for as long as any of them does.
type sharedBytes struct {
	size int
	refs atomic.Int32
}

// sharedMessage is the copy of a fan-out's message that outlives the fan-out.
type sharedMessage struct {
	command.Message
	sharedBytes
}

func (m *deliveryMemory) retain(s *sharedBytes) {
	if m.limited() && s.refs.Add(1) == 1 {
		m.Live.Add(s.size)
	}
}

func (m *deliveryMemory) release(s *sharedBytes) {
	if m.limited() && s.refs.Add(-1) == 0 {
		m.Live.Add(-s.size)
	}
}

// account is the delivery memory that one connection holds. Conn.mu guards it.
type account struct {
	pool    *resource.Pool
	charged int   // to pool
	queued  int   // to the live pool, for the entries of the local queue
	watched bool  // deliveryMemory.holders has the connection
	movedAt int64 // when a write last began or made progress, in ns of node.now
	// refs are the shared parts of the outbox, in order, and refBytes is their size.
	refs     []outboxRef
	refBytes int
	written  int64 // bytes that have left the outbox since the account was opened
}

type outboxRef struct {
	*sharedBytes
	bytes int
	end   int64 // the value of account.written at which it has left the outbox
}

// charge replaces the account's charge.
func (a *account) charge(pool *resource.Pool, bytes int) {
	if pool != a.pool {
		a.pool.Add(-a.charged)
		a.pool, a.charged = pool, 0
	}
	if bytes != a.charged {
		pool.Add(bytes - a.charged)
		a.charged = bytes
	}
}

func (w *writer) accountLocked() *account {
	if w.account == nil {
		w.account = &account{pool: &w.memory.Buffers, movedAt: w.now()}
	}
	return w.account
}

// addSharedLocked adds bytes to the outbox that are a part of s. If s is nil, they count for this connection.
func (w *writer) addSharedLocked(b []byte, s *sharedBytes) {
	if w.out.Add(b); s == nil || !w.memory.limited() {
		return
	}
	a := w.accountLocked()
	w.memory.retain(s)
	a.refs = append(a.refs, outboxRef{s, len(b), a.written + int64(w.out.Len())})
	a.refBytes += len(b)
}

// releaseSharedLocked notes that n bytes were written, and releases the shared bytes that have left the outbox.
func (w *writer) releaseSharedLocked(n int) {
	a := w.account
	if a == nil {
		return
	}
	for a.written += int64(n); len(a.refs) > 0 && (a.refs[0].end <= a.written || w.out.Len() == 0); a.refs = a.refs[1:] {
		w.memory.release(a.refs[0].sharedBytes)
		a.refBytes -= a.refs[0].bytes
		a.refs[0] = outboxRef{}
	}
}

func messageBytes(m *command.Message) int { return len(m.Topic) + len(m.Payload) + len(m.Props) }

func deliveryBytes(page []Delivery) (n int) {
	for i := range page {
		n += messageBytes(&page[i].Msg)
	}
	return n
}
