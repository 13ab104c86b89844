package journal

import (
	"sync"
	"time"
	"unsafe"

	"github.com/cespare/xxhash/v2"
)

const (
	stripes = 8
	// maxOmissions is how many clients one buffer names when it drops records. The gap counts all of them.
	maxOmissions = 8
	// idleBuffer is the capacity that a buffer keeps after a burst.
	idleBuffer = 32 << 10
	// spread is an odd constant with which a multiplication mixes the bits of a hash.
	spread = 0x9e3779b97f4a7c15
)

// stripe buffers the records of the clients that hash to it.
type stripe struct {
	mu       sync.Mutex
	last     int64 // the newest time stamp
	buffers  [streams]buffer
	clients  meter
	messages meter
}

// buffer holds encoded records of one stream until the writer takes them.
type buffer struct {
	data         []byte
	limit        int
	dropped      uint64
	droppedSince int64
	named        int
	omissions    [maxOmissions]omission
}

// omission counts the dropped records of one client.
type omission struct {
	key            uint64
	count          uint32
	tenant, client []byte
}

// Messages reports whether the journal keeps message records. Test it before you build one.
func (j *Journal) Messages() bool { return j != nil && !j.cfg.NoMessages }

// Append copies a record into the journal, or counts it as dropped. It does not wait for the disk, and it
// allocates only while a buffer grows.
func (j *Journal) Append(r *Record) {
	if j != nil {
		j.add(r, r.Topic)
	}
}

// AppendTopic is Append for a caller that has the topic as bytes. It ignores r.Topic.
func (j *Journal) AppendTopic(r *Record, topic []byte) {
	if j != nil {
		j.add(r, borrow(topic))
	}
}

// borrow returns b as a string without copying it. The string is valid until b changes.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func (j *Journal) add(r *Record, topic string) {
	if j.cfg.NoMessages && r.Kind.IsMessage() {
		return
	}
	// A delivery counts against its publisher. A busy subscriber then does not displace the deliveries of the
	// quiet devices that it listens to.
	client := r.Client
	if r.Publisher != "" {
		client = r.Publisher
	}
	key := xxhash.Sum64String(client)
	if r.Tenant != "" {
		key += xxhash.Sum64String(r.Tenant) * spread
	}
	s := &j.stripes[key%stripes]
	s.mu.Lock()
	b := &s.buffers[s.classify(r, key, j.uptime.Load())]
	switch {
	case len(b.data) >= b.limit:
		if b.dropped == 0 {
			b.droppedSince = j.now()
		}
		b.drop(key, r.Tenant, client)
	case r.At != 0:
		b.data = appendRecord(b.data, r, r.At, topic)
	default:
		b.data = appendRecord(b.data, r, s.stamp(j.now()), topic)
	}
	s.mu.Unlock()
}

// classify chooses the stream of a record. Each kind has its own rate, and so have failures, so that the rare
// records of a busy client stay among those of the quiet clients.
func (s *stripe) classify(r *Record, key uint64, uptime int64) stream {
	key += uint64(r.Kind) << 1
	if r.Reason != "" {
		key++
	}
	key *= spread
	switch {
	case r.Kind.IsMessage():
		if s.messages.exceeds(key, uptime, messageBurst, messageInterval) {
			return streamNoisyMessages
		}
		return streamMessages
	case r.Kind == Event && r.Client == "":
		return streamEvents
	case s.clients.exceeds(key, uptime, clientBurst, clientInterval):
		return streamNoisyClients
	case r.Kind == Rejected:
		return streamRejected
	}
	return streamClients
}

// stamp makes time stamps unique, so that a client's records keep their order across streams even if the clock
// is coarse. It follows a clock that steps back by more than a second.
func (s *stripe) stamp(now int64) int64 {
	if now <= s.last && s.last-now < int64(time.Second) {
		now = s.last + 1
	}
	s.last = now
	return now
}

func (b *buffer) drop(key uint64, tenant, client string) {
	b.dropped++
	for i := range b.named {
		if o := &b.omissions[i]; o.key == key {
			o.count++
			return
		}
	}
	if b.named < maxOmissions && client != "" {
		o := &b.omissions[b.named]
		o.key, o.count = key, 1
		o.tenant, o.client = append(o.tenant[:0], cut(tenant, maxField)...), append(o.client[:0], cut(client, maxField)...)
		b.named++
	}
}

// buffered returns how many bytes of a stream wait in the stripe.
func (s *stripe) buffered(id stream) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.buffers[id].data)
}

// drain moves the buffered records of a stream to dst. It also returns how many were dropped, and since when.
func (s *stripe) drain(dst []byte, id stream, now int64) (_ []byte, dropped uint64, since int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.buffers[id]
	dst = append(dst, b.data...)
	for _, o := range b.omissions[:b.named] {
		r := Record{Kind: Omitted, Tenant: borrow(o.tenant), Client: borrow(o.client), Count: o.count, Reason: "clients"}
		if id.policy().kinds == MessageKinds {
			r.Reason = "messages"
		}
		dst = appendRecord(dst, &r, s.stamp(now), "")
	}
	if cap(b.data) > idleBuffer && len(b.data) < cap(b.data)/16 {
		b.data = nil
	}
	dropped, since = b.dropped, b.droppedSince
	b.data, b.dropped, b.named = b.data[:0], 0, 0
	return dst, dropped, since
}
