package session

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// streamOwner tells a client that its stream no longer exists, and ends the subscription unless it may wait for a
// successor. It blocks.
type streamOwner interface {
	streamDeleted(r *streamReader, waits bool)
}

// streamSource has the stream subscriptions of a connection. Conn.mu guards it and its parts.
type streamSource struct {
	owner   streamOwner
	readers []*streamReader
	due     []*streamPartition // wait for a read, in turn
	reading int                // reads that are not overdue
	ready   []*streamPartition // have a page for the pump, in turn
	waiting bool               // a read waits for memory
	yields  bool               // the pump's other sources have the next turn
	unacked map[uint16]streamDelivery
	ids     readerIDs

	pace qos.Pace
	held bool // a message waits for pace

	storedLocked func()        // scheduler.cursorsStoredLocked
	saver        bool          // saveCursors runs
	saving       chan struct{} // closed when the latest cursors have their outcome; nil before the first
}

// streamReader is one subscription to a stream.
type streamReader struct {
	router.StreamFilter
	id         uint64
	sub        command.Subscription
	partitions []streamPartition
	started    bool
	found      bool            // this connection has read the stream
	saved      string          // the last cursor that is known to be committed
	idsUntil   uint64          // the reservation in saved
	ctx        context.Context // ends with the subscription or the connection
	cancel     context.CancelFunc
}

// streamDelivery is a message that waits for its PUBACK.
type streamDelivery struct {
	partition *streamPartition
	place     streamPlace
	number    uint64 // from qos.Pace.Send
}

// addStream adds the reader of a granted subscription, which waits for startStreamsLocked. A subscription without
// a cursor only changes the options of its reader.
func (sc *scheduler) addStream(sub *command.Subscription, owner streamOwner) {
	if sc.params.meta.device != nil {
		return // the session keeps its cursor for another connection
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.streams == nil {
		sc.streams = &streamSource{
			owner: owner, unacked: map[uint16]streamDelivery{}, ids: readerIDs{urgent: make(chan struct{}, 1)},
			pace: qos.NewPace(sc.params.keepAliveS), storedLocked: sc.cursorsStoredLocked,
		}
	}
	s := sc.streams
	if r := s.find(sub.Filter); r != nil && sub.Cursor == "" {
		r.sub = *sub
		return
	}
	sc.putReaderLocked(sub) // a SUBSCRIBE may have a filter twice
}

// putReaderLocked adds a reader at the cursor of sub, in place of the one that has its filter.
func (sc *scheduler) putReaderLocked(sub *command.Subscription) *streamReader {
	s := sc.streams
	s.remove(sub.Filter)
	id, places := decodeCursor(sub.Cursor)
	r := &streamReader{id: id, sub: *sub, saved: sub.Cursor, partitions: make([]streamPartition, len(places))}
	r.StreamFilter, _ = router.SplitStream(sub.Filter)
	r.idsUntil = reservedIDs(sub.Cursor)
	s.ids.until = max(s.ids.until, r.idsUntil)
	r.ctx, r.cancel = context.WithCancel(sc.life.ctx)
	for i, place := range places {
		r.partitions[i] = streamPartition{reader: r, index: i, next: place}
	}
	s.readers = append(s.readers, r)
	return r
}

// find returns the reader of a filter, or nil. s may be nil.
func (s *streamSource) find(filter string) *streamReader {
	for i := 0; s != nil && i < len(s.readers); i++ {
		if s.readers[i].sub.Filter == filter {
			return s.readers[i]
		}
	}
	return nil
}

// remove stops the reader of a filter, if there is one. s may be nil.
func (s *streamSource) remove(filter string) {
	r := s.find(filter)
	if r == nil {
		return
	}
	r.cancel()
	its := func(p *streamPartition) bool { return p.reader == r }
	s.due, s.ready = slices.DeleteFunc(s.due, its), slices.DeleteFunc(s.ready, its)
	s.readers = slices.DeleteFunc(s.readers, func(other *streamReader) bool { return other == r })
	for pid, d := range s.unacked {
		if d.partition != nil && its(d.partition) {
			s.unacked[pid] = streamDelivery{number: d.number} // a client that never acknowledges must not keep the pages
		}
	}
}

// streamState returns the number of readers, readerIDs.until and streamSource.saving.
func (sc *scheduler) streamState() (readers int, idsUntil uint64, saving <-chan struct{}) {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.streams == nil {
		return 0, 0, nil
	}
	return len(sc.streams.readers), sc.streams.ids.until, sc.streams.saving
}

// startStreamsLocked starts the new readers, after their SUBACK or the CONNACK.
func (sc *scheduler) startStreamsLocked() {
	if sc.streams == nil {
		return
	}
	for _, r := range sc.streams.readers {
		sc.startReaderLocked(r)
	}
}

func (sc *scheduler) startReaderLocked(r *streamReader) {
	for i := 0; !r.started && i < len(r.partitions); i++ {
		sc.wakePartitionLocked(&r.partitions[i])
	}
	r.started = true
}

// hasPage reports whether the pump has stream messages to send. s may be nil.
func (s *streamSource) hasPage() bool { return s != nil && len(s.ready) > 0 && !s.held }

// streamTurnLocked reports whether the pump's next task is pumpStreams. The turn outlasts the pump, which exits
// whenever the in-flight window is full.
func (sc *scheduler) streamTurnLocked() bool {
	s := sc.streams
	if !s.hasPage() {
		return false
	}
	s.yields = !s.yields || !sc.fetchDueLocked()
	return s.yields
}

// pumpStreams sends from the first page that is ready.
func (sc *scheduler) pumpStreams() {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	s, rights := sc.streams, sc.rights.Load()
	if sc.life.isClosing() || !s.hasPage() || !sc.mayReadLocked(s.ready[0].reader, rights) {
		return
	}
	p := s.ready[0]
	sc.sendStreamPageLocked(p, rights)
	if s.ready = slices.Delete(s.ready, 0, 1); len(p.page.Messages) > 0 {
		s.ready = append(s.ready, p)
	} else {
		p.next.StreamPosition = p.page.Next
		sc.tellGapLocked(p, rights) // the partition's next message may be far off
		sc.finishPageLocked(p)
	}
	sc.cursorMovedLocked()
	sc.flushLocked()
}

// mayReadLocked checks the permission on a stream before each page. New rights wait for their review, or a disabled
// user's cursor would skip messages as denied.
func (sc *scheduler) mayReadLocked(r *streamReader, rights *enforced) bool {
	revoked := !sc.keepsLocked(rights, r.sub.Filter, r.sub.QoS)
	return sc.reviewedLocked(rights, revoked) && !sc.params.ident.permits.holdsStreamLocked(rights, r.sub.Filter)
}

// sendStreamPageLocked removes messages from a partition's page until one must wait.
func (sc *scheduler) sendStreamPageLocked(p *streamPartition, rights *enforced) {
	r, ids := p.reader, subscriptionIDs(&p.reader.sub)
	var props []byte
	var o outgoing
	for ; len(p.page.Messages) > 0; p.page.Messages = p.page.Messages[1:] {
		d := &p.page.Messages[0]
		m := &d.Msg
		p.next.Offset = d.Seq
		if r.Filter != "" && !router.Matches(r.Filter, m.Topic) || r.sub.NoLocal && m.Publisher == sc.params.ident.ClientID {
			continue
		}
		if sc.outboxSpaceLocked() <= 0 || r.sub.QoS > 0 && sc.holdForPaceLocked() {
			return
		}
		o = outgoing{replayed: true, streamed: true, stream: r.Name}
		o.init(m, r.sub.QoS, r.sub.RetainAsPublished && m.Retain, ids)
		o.HasExpiry, o.Expiry = false, 0 // only retention removes a message from a stream
		if sc.params.version == mqtt.V5 {
			props = terms.AppendStreamed(props[:0], m, p.index, p.page.Numbering.Position(d.Seq), p.next.gap)
			if o.Props = props; r.sub.Terms.Identify {
				named := *m
				named.Props, named.TellUsername = props, r.sub.Terms.Username
				o.Props = terms.Identified(&named)
			}
		} else {
			sc.tellGapLocked(p, rights)
		}
		switch blocked, rejected := sc.sender.sendLocked(&o, rights); {
		case blocked:
			sc.params.ident.permits.wantPageLocked(r.Filter, p.page.Messages)
			return
		case rejected != 0:
			if o.QoS > 0 {
				sc.report.enteredLocked()
			}
			sc.report.droppedLocked(&o, rejected)
			continue
		case o.QoS > 0:
			sc.streams.unacked[o.PacketID] = streamDelivery{p, p.next, sc.streams.pace.Send()}
		}
		p.next.gap, p.told = 0, 0
	}
}

// tellGapLocked announces a new gap in a message of its own. QoS 0 is enough, because the cursor keeps the gap
// until the following message is acknowledged. The permission on the stream covers it.
func (sc *scheduler) tellGapLocked(p *streamPartition, rights *enforced) {
	if p.next.gap <= p.told {
		return
	}
	o := outgoing{permitted: true}
	o.init(&command.Message{
		Topic:   []byte("$SYS/streams/" + p.reader.Name + "/gap"),
		Payload: fmt.Appendf(nil, `{"partition":%d,"missed":%d}`, p.index, p.next.gap-p.told),
	}, 0, false, subscriptionIDs(&p.reader.sub))
	o.Props = terms.AppendGap(nil, p.index, p.page.Numbering.Position(p.next.Offset-1), p.next.gap-p.told)
	if _, rejected := sc.sender.sendLocked(&o, rights); rejected != 0 { // it needs no in-flight slot
		sc.report.droppedLocked(&o, rejected)
	}
	p.told = p.next.gap
}
