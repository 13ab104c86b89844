package state

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// StreamRef names a partition of a stream.
type StreamRef struct {
	Tenant, Key string
	// ID is StreamConfig.ID, or 0 for whichever stream has the key.
	ID uint64
}

// StreamPosition is the place of a message in a partition. Offsets count from 1. The offset 0 means the oldest
// message, whichever that is when it is read.
type StreamPosition struct {
	Timeline uint32
	Offset   uint64
}

// StreamView describes a partition of a stream.
type StreamView struct {
	StreamRef
	Name      string
	Partition router.Partition
	Config    command.StreamConfig
	// First is the position of the oldest message, except for delayed messages. End is that of the next one.
	First, End      StreamPosition
	Messages, Bytes uint64
	// Duplicates counts the publishes that deduplication has left out, and Cancelled the cancelled delayed messages.
	Duplicates, Cancelled uint64
	// LastAt is the latest publish time in unix ms, or 0.
	LastAt int64
	// RemovedAt is the latest publish time of the messages that retention has removed. It is 0 until one is removed at
	// feature level 20.
	RemovedAt int64
	// SortedFrom is the offset from which no message is over a minute older than an earlier one.
	SortedFrom uint64
	// Numbering gives the positions that users see for the offsets of End's timeline.
	Numbering router.StreamNumbering `json:",omitzero"`
}

// removedAheadMS is how far in the future RemovedAt may be and still count. Ignoring it can hide a gap, but trusting a
// wrong date reports one for every search until that date.
const removedAheadMS = 24 * 3600 * 1000

// Truncated reports whether retention may have removed a message that was published at or after a time. found is
// the result of an earlier SeekStream for that time. at and now are in unix ms.
func (v *StreamView) Truncated(at int64, found StreamPosition, now int64) bool {
	if v.RemovedAt != 0 && v.RemovedAt <= now+removedAheadMS {
		return v.RemovedAt >= at
	}
	return v.First.Offset > 1 && found.Offset <= v.First.Offset && (v.Messages > 0 || v.LastAt >= at)
}

// StreamPage is a run of a partition's messages.
type StreamPage struct {
	// Messages have Seq (the offset), Msg and QoS. ExpiresAt is set only for a delayed message, and is its due time.
	Messages []Delivery
	// Gap counts the messages between the requested position and this page that retention has removed.
	Gap uint64
	// Next is where to continue, and has the timeline of Messages. More says that there is a message already.
	Next StreamPosition
	More bool
	// Now is the shard's message time.
	Now int64
	// Numbering gives the positions that users see for the offsets of Messages and Next. It can lack the latest jump in
	// the empty page of a replica that has not reached Next's timeline.
	Numbering router.StreamNumbering
}

// Streams lists this shard's partitions by tenant and key, after the given one. It includes delayed messages.
func (s *Shard) Streams(after StreamRef, limit int) (list []StreamView) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.split.Phase.Child() {
		return nil
	}
	key := command.SessionKey{Tenant: after.Tenant, ClientID: after.Key}
	s.streams.ascend(func(st *streamPartition) int { return compareKeys(st.key, key) }, func(st *streamPartition) bool {
		if st.key != key && len(list) < limit {
			list = append(list, st.view())
		}
		return len(list) < limit
	})
	return list
}

// Stream describes a partition. Errors: ErrNoStream, ErrNotServing.
func (s *Shard) Stream(ref StreamRef) (StreamView, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	st, err := s.servedStream(&ref)
	if err != nil {
		return StreamView{}, err
	}
	return st.view(), nil
}

func (st *streamPartition) view() StreamView {
	b := st.box
	v := StreamView{
		StreamRef: StreamRef{Tenant: st.key.Tenant, Key: st.key.ClientID, ID: st.ID},
		Name:      strings.TrimPrefix(st.publicKey().ClientID, router.StreamPrefix), Partition: st.part, Config: st.StreamConfig,
		First: StreamPosition{st.timeline(), b.next - b.count}, End: StreamPosition{st.timeline(), b.next},
		Messages: b.count, Bytes: b.bytes, Duplicates: st.duplicates, Cancelled: st.cancelled, RemovedAt: st.removedAt,
		Numbering: st.numbering,
	}
	if n := len(st.runs); n > 0 {
		v.LastAt, v.SortedFrom = st.runs[n-1].latest, max(st.runs[n-1].first, st.unsortedTo)
	}
	return v
}

// servedStream finds a partition for a reader. It needs mu.
func (s *Shard) servedStream(ref *StreamRef) (*streamPartition, error) {
	if s.restore != nil || !s.answersFor(command.SessionKey{Tenant: ref.Tenant, ClientID: ref.Key}) {
		return nil, ErrNotServing
	}
	if t := s.tenants[ref.Tenant]; t != nil {
		if st := t.streams[ref.Key]; st != nil && (ref.ID == 0 || ref.ID == st.ID) {
			return st, nil
		}
	}
	return nil, ErrNoStream
}

// ReadStream returns at most maxMsgs messages of about maxBytes, but at least one if there is one. A replica that
// lags behind the position returns an empty page. Errors: those of Stream, ErrReloaded, or one of the store.
func (s *Shard) ReadStream(ref StreamRef, from StreamPosition, maxMsgs, maxBytes int) (StreamPage, error) {
	s.mu.RLock()
	st, err := s.servedStream(&ref)
	if err != nil || !st.knowsTimeline(from.Timeline) {
		defer s.mu.RUnlock()
		page := StreamPage{Next: from, Now: s.messageNow()}
		if err == nil {
			page.Numbering = st.numbering
		}
		return page, err
	}
	from, ref.ID = StreamPosition{st.timeline(), st.forks.Offset(from)}, st.ID
	s.mu.RUnlock()

	p, err := s.peekStream(ref, from.Offset, max(1, maxMsgs), max(1, maxBytes))
	if err != nil {
		return StreamPage{}, err
	}
	for i := range p.Deliveries {
		p.Deliveries[i].SubIDs = nil // see entryTimes
	}
	page := StreamPage{Messages: p.Deliveries, Next: StreamPosition{from.Timeline, p.Next}, More: p.More, Now: p.Now, Numbering: p.numbering}
	if from.Offset != 0 && st.role.hasRetention() {
		page.Gap = p.Next - from.Offset - uint64(len(p.Deliveries))
	}
	return page, nil
}

// SeekStream returns the position of the first message that was published at or after a time in unix ms, or the
// end. Some later messages may be older, because gateways have different clocks. Errors are those of ReadStream.
func (s *Shard) SeekStream(ref StreamRef, at int64) (StreamPosition, error) {
	s.mu.RLock()
	st, err := s.servedStream(&ref)
	if err != nil {
		s.mu.RUnlock()
		return StreamPosition{}, err
	}
	v, runs := st.view(), st.runs
	lo, hi := v.End.Offset, v.End.Offset
	if i := slices.IndexFunc(runs, func(r timeRun) bool { return r.latest >= at }); i >= 0 {
		if lo = max(runs[i].first, v.First.Offset); i+1 < len(runs) {
			hi = runs[i+1].first
		}
	}
	s.mu.RUnlock()

	for lo < hi {
		mid := lo + (hi-lo)/2
		p, err := s.peekStream(v.StreamRef, mid, 1, 1)
		if err != nil {
			return StreamPosition{}, err
		}
		if len(p.Deliveries) > 0 && p.Deliveries[0].Seq == mid && timesOf(p.Deliveries[0].SubIDs).latest >= at {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return StreamPosition{v.End.Timeline, lo}, nil
}

// numberedPage has a numbering that was read together with its entries, because the end of an import adds a jump.
type numberedPage struct {
	Page
	numbering router.StreamNumbering
}

func (s *Shard) peekStream(ref StreamRef, from uint64, maxMsgs, maxBytes int) (p numberedPage, err error) {
	p.Page, err = s.read(&fetch{maxMsgs: maxMsgs, maxBytes: maxBytes, peek: true, find: func() (*queue, error) {
		st, err := s.servedStream(&ref)
		if err != nil {
			return nil, err
		}
		p.numbering = st.numbering
		return &st.queue, nil
	}}, from)
	return p, err
}
