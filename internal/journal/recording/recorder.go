package recording

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// FanOutLimit is the number of sessions up to which a message is recorded for each of them.
	FanOutLimit = 16
	// StreamLimit is how many messages per second of one publisher on one topic are recorded individually.
	StreamLimit = 100
)

// Recorder writes the records of one node. It is safe for concurrent use. A nil Recorder records nothing, but
// the methods that take a message may be called only if On is true.
type Recorder struct {
	journal          *journal.Journal
	seed             maphash.Seed
	excluded         atomic.Pointer[[]string] // sorted tenant names; nil if there are none
	streams, fanOuts table
}

// New returns a Recorder that appends to j, or nil if j is nil.
func New(j *journal.Journal) *Recorder {
	if j == nil {
		return nil
	}
	return &Recorder{journal: j, seed: maphash.MakeSeed()}
}

// Exclude turns message records off for the tenants with these names, and on for all others.
func (r *Recorder) Exclude(names []string) {
	switch {
	case r == nil:
	case len(names) == 0:
		r.excluded.Store(nil)
	default:
		sorted := slices.Sorted(slices.Values(names))
		r.excluded.Store(&sorted)
	}
}

// Messages reports whether the node writes message records at all.
func (r *Recorder) Messages() bool { return r != nil && r.journal.Messages() }

// On reports whether a tenant's messages on a topic are recorded. The broker's own $SYS messages never are.
func (r *Recorder) On(tenant string, topic []byte) bool { return r != nil && r.on(tenant, topic) }

func (r *Recorder) on(tenant string, topic []byte) bool {
	if !r.journal.Messages() || bytes.HasPrefix(topic, []byte("$SYS/")) {
		return false
	}
	names := r.excluded.Load()
	if names == nil {
		return true
	}
	_, excluded := slices.BinarySearch(*names, command.TenantName(tenant))
	return !excluded
}

// Client writes a client record.
func (r *Recorder) Client(rec *journal.Record) {
	if r != nil {
		r.journal.Append(rec)
	}
}

// Message completes rec with the description of m and writes it. It returns false if the record is only
// counted, because its stream is above StreamLimit.
func (r *Recorder) Message(rec *journal.Record, m *command.Message) bool {
	rec.Publisher = m.Publisher
	if !r.admitStream(rec, m.Topic, m.PublishedAt) {
		return false
	}
	if rec.ID == 0 {
		rec.ID = ID(m)
	}
	rec.Size, rec.Flags = uint32(m.PayloadSize()), rec.Flags|journal.Tallied
	r.journal.AppendTopic(rec, m.Topic)
	return true
}

// OneOfMany is Message for callers that handle one session and do not know how many others get the message.
// It also applies FanOutLimit.
func (r *Recorder) OneOfMany(rec *journal.Record, m *command.Message) bool {
	rec.Publisher, rec.ID, rec.Size = m.Publisher, ID(m), uint32(m.PayloadSize())
	c := counted{key: r.keyOf(rec, rec.ID), limit: FanOutLimit, session: maphash.String(r.seed, rec.Client) | 1}
	return r.fanOuts.admit(r.journal, c, rec, m.Topic) && r.Message(rec, m)
}

// CopyFlags returns the flags for the first record of each copy that a target makes for so many matches.
func CopyFlags(matches int) journal.Flags {
	if matches == 1 {
		return journal.NewCopy | journal.OnlyCopy
	}
	return journal.NewCopy
}

// Matched records how many copies of m a node's fan-out made, unless the record of its only copy says so.
func (r *Recorder) Matched(tenant string, m *command.Message, matches, copies int) {
	if matches != 1 || copies != 1 {
		r.Message(&journal.Record{Kind: journal.Matched, Tenant: tenant, Count: uint32(copies)}, m)
	}
}

// Unnamed counts rec.Count messages of one session whose publishers and topics are unknown.
func (r *Recorder) Unnamed(rec *journal.Record) {
	h := (maphash.String(r.seed, rec.Client)*mixer+maphash.String(r.seed, rec.Share))*mixer + maphash.String(r.seed, rec.Publisher)
	r.streams.admit(r.journal, counted{key: r.keyOf(rec, h)}, rec, nil)
}

// Unrouted counts a message that was dropped before it had a recipient. It may be called even if On is false.
func (r *Recorder) Unrouted(tenant, publisher, reason string) {
	if r.On(tenant, nil) {
		r.Unnamed(&journal.Record{Kind: journal.Dropped, Tenant: tenant, Publisher: publisher, Reason: reason, Detail: BeforeRouting})
	}
}

// Flush writes the pending summaries. The node calls it every second, and when it stops.
func (r *Recorder) Flush() {
	if r != nil {
		r.streams.flush(r.journal)
		r.fanOuts.flush(r.journal)
	}
}

func (r *Recorder) admitStream(rec *journal.Record, topic []byte, publishedAt int64) bool {
	h := maphash.Bytes(r.seed, topic)*mixer + maphash.String(r.seed, rec.Publisher)
	if rec.Kind != journal.Published {
		h = h*mixer + maphash.String(r.seed, rec.Client) + uint64(rec.Shard)<<16 + uint64(rec.Flags&(journal.Duplicate|journal.Shared))
	}
	if rec.Share != "" {
		h = h*mixer + maphash.String(r.seed, rec.Share)
	}
	return r.streams.admit(r.journal, counted{key: r.keyOf(rec, h), second: publishedAt / 1000, limit: StreamLimit}, rec, topic)
}

// keyOf adds the tenant, kind and reason of a record to a hash.
func (r *Recorder) keyOf(rec *journal.Record, h uint64) uint64 {
	if rec.Tenant != "" {
		h = h*mixer + maphash.String(r.seed, rec.Tenant)
	}
	if rec.Reason != "" {
		h = h*mixer + maphash.String(r.seed, rec.Reason)
	}
	return (h*mixer + uint64(rec.Kind)) * mixer
}
