package recording

import (
	"sync"
	"unsafe"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Held is a copy of the description of a message, for a record that is written after the message's buffers
// have been reused. The zero value is empty, and a Held can be reused without allocating.
type Held struct {
	names    []byte // the publisher, then the topic
	topicAt  int
	share    string
	flags    journal.Flags
	id       uint64
	sequence uint64
	size     uint32
	qos      byte
}

// Hold replaces the contents of h with the description of m.
func (h *Held) Hold(m *command.Message) { h.hold(m, ID(m)) }

func (h *Held) hold(m *command.Message, id uint64) {
	h.names = append(append(h.names[:0], m.Publisher...), m.Topic...)
	h.topicAt, h.id, h.size, h.qos = len(m.Publisher), id, uint32(m.PayloadSize()), m.QoS
}

// Publisher returns the publisher's client ID, which is valid until h is reused.
func (h *Held) Publisher() string { return unsafe.String(unsafe.SliceData(h.names), h.topicAt) }

// describe fills rec and returns the topic. Both are valid until h is reused.
func (h *Held) describe(rec *journal.Record) (topic []byte) {
	rec.Publisher = h.Publisher()
	rec.ID, rec.Size, rec.QoS, rec.Share = h.id, h.size, h.qos, h.share
	rec.Flags |= h.flags | journal.Tallied
	return h.names[h.topicAt:]
}

// Published writes rec as the outcome of a held publish.
func (r *Recorder) Published(rec *journal.Record, h *Held) {
	topic := h.describe(rec)
	rec.Kind, rec.Client = journal.Published, rec.Publisher
	if r.admitStream(rec, topic, int64(h.id>>hashBits)) {
		r.journal.AppendTopic(rec, topic)
	}
}

const (
	// maxInFlightBytes limits the memory for the unacknowledged deliveries of one connection.
	maxInFlightBytes = 512 << 10
	// heldCost is about what a tracked delivery needs in addition to its names.
	heldCost = 96
)

// InFlight remembers the recorded deliveries of one connection until they are acknowledged. It has the size of
// a pointer while there are none. The zero value is empty. It is not safe for concurrent use.
type InFlight struct{ *flights }

type flights struct {
	byPacketID map[uint16]*Held
	bytes      int
}

var (
	heldPool    = sync.Pool{New: func() any { return new(Held) }}
	flightsPool = sync.Pool{New: func() any { return &flights{byPacketID: map[uint16]*Held{}} }}
)

// Delivered writes rec as a delivery of m and, if it has a packet ID, remembers it in f. ofMany selects
// OneOfMany instead of Message, except for a redelivery or a shared subscription, which do not widen the fan-out.
func (r *Recorder) Delivered(rec *journal.Record, m *command.Message, f *InFlight, ofMany bool) {
	rec.Kind = journal.Delivered
	track := rec.PacketID != 0
	if track && f.flights != nil && f.bytes >= maxInFlightBytes {
		track, rec.Reason = false, Untracked
	}
	var written bool
	if ofMany && rec.Flags&(journal.Duplicate|journal.Shared) == 0 {
		written = r.OneOfMany(rec, m)
	} else {
		written = r.Message(rec, m)
	}
	if !written || !track {
		return
	}
	if f.flights == nil {
		f.flights = flightsPool.Get().(*flights)
	}
	h := heldPool.Get().(*Held)
	h.hold(m, rec.ID)
	h.qos, h.sequence, h.share, h.flags = rec.QoS, rec.Sequence, rec.Share, rec.Flags&(journal.Shared|journal.Job)
	f.byPacketID[rec.PacketID] = h
	f.bytes += len(h.names) + heldCost
}

// Empty reports whether no delivery waits for its acknowledgement.
func (f *InFlight) Empty() bool { return f.flights == nil }

// Acknowledged writes rec as the acknowledgement of the delivery with rec.PacketID, if f has that delivery. f
// must not be empty.
func (r *Recorder) Acknowledged(rec *journal.Record, f *InFlight) {
	h := f.byPacketID[rec.PacketID]
	if h == nil {
		return
	}
	rec.Kind, rec.Sequence = journal.Acknowledged, h.sequence
	if topic := h.describe(rec); r.on(rec.Tenant, topic) {
		r.journal.AppendTopic(rec, topic)
	}
	delete(f.byPacketID, rec.PacketID)
	f.bytes -= len(h.names) + heldCost
	heldPool.Put(h)
	if len(f.byPacketID) == 0 {
		flightsPool.Put(f.flights)
		f.flights = nil
	}
}
