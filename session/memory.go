package session

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// smallPage is the size of a page while memory is scarce. A page of that size never waits for memory.
const smallPage = 16 << 10

// deliveryMemory divides Config.DeliveryBytes. DESIGN.md describes the rules.
type deliveryMemory struct {
	// buffers has the outboxes and the pages that were read for them. While it is full, reserve has those of
	// clients that acknowledge their messages.
	buffers, reserve resource.Pool
	// live has the messages of fan-outs, each once. They cannot be read again, so they never wait for memory.
	live    resource.Pool
	holders connWatch
}

func (m *deliveryMemory) init(bytes int64, reg prometheus.Registerer) {
	m.buffers.Limit, m.reserve.Limit, m.live.Limit = bytes/8*5, bytes/8, bytes/4
	m.holders.every, m.holders.visit = memoryCheckEvery, (*scheduler).checkMemory
	if reg == nil {
		return
	}
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "flotilla_delivery_memory_bytes", Help: "Bytes of the memory budget that hold messages for connected clients.",
	}, func() float64 { return float64(m.buffers.Used() + m.reserve.Used() + m.live.Used()) }))
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "flotilla_deliveries_waiting", Help: "Reads of stored messages that wait because other clients hold the memory for deliveries.",
	}, func() float64 { return float64(m.buffers.Waiting()) }))
}

func (m *deliveryMemory) limited() bool { return m.buffers.Limit > 0 }

// scarce reports whether connections must keep their buffers small.
func (m *deliveryMemory) scarce() bool {
	return m.buffers.Used() > m.buffers.Limit/2 || m.live.Used() > m.live.Limit/2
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
		m.live.Add(s.size)
	}
}

func (m *deliveryMemory) release(s *sharedBytes) {
	if m.limited() && s.refs.Add(-1) == 0 {
		m.live.Add(-s.size)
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
		w.account = &account{pool: &w.memory.buffers, movedAt: w.now()}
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
