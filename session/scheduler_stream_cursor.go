package session

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"time"
)

const (
	// cursorInterval is how long acknowledgements are collected for one commit. After a node failure, the client
	// gets those messages again.
	cursorInterval = 250 * time.Millisecond
	cursorVersion  = 1
	// cursorVersionIDs has readerIDs.until after the ID of the stream.
	cursorVersionIDs = 2
)

// streamPlace is where a reader continues in a partition.
type streamPlace struct {
	StreamPosition
	gap uint64 // messages lost to retention, of which the next delivery tells
}

func (p streamPlace) before(q streamPlace) bool {
	return cmp.Or(cmp.Compare(p.Timeline, q.Timeline), cmp.Compare(p.Offset, q.Offset)) < 0
}

// encodeCursor returns Subscription.Cursor: the version, the stream's ID and the places, as varints in base64.
func encodeCursor(id, idsUntil uint64, places []streamPlace) string {
	b := binary.AppendUvarint([]byte{cursorVersion}, id)
	if idsUntil != 0 {
		b[0] = cursorVersionIDs
		b = binary.AppendUvarint(b, idsUntil)
	}
	for _, p := range places {
		for _, n := range [...]uint64{uint64(p.Timeline), p.Offset, p.gap} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return base64.RawStdEncoding.EncodeToString(b)
}

// decodeCursor returns no places for a cursor that is empty or malformed.
func decodeCursor(cursor string) (id uint64, places []streamPlace) {
	id, _, places = parseCursor(cursor)
	return id, places
}

// reservedIDs returns the readerIDs.until of a cursor.
func reservedIDs(cursor string) uint64 {
	_, idsUntil, _ := parseCursor(cursor)
	return idsUntil
}

func parseCursor(cursor string) (id, idsUntil uint64, places []streamPlace) {
	b, err := base64.RawStdEncoding.DecodeString(cursor)
	valid := err == nil
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		b, valid = b[max(size, 0):], valid && size > 0
		return n
	}
	version, id := next(), next()
	if version == cursorVersionIDs {
		idsUntil = next()
	}
	for valid && len(b) > 0 {
		places = append(places, streamPlace{StreamPosition{Timeline: uint32(next()), Offset: next()}, next()})
	}
	if !valid || version != cursorVersion && version != cursorVersionIDs {
		return 0, 0, nil
	}
	return id, idsUntil, places
}

// streamAckedLocked notes a PUBACK, which may be that of a stream's message.
func (d *deps) streamAckedLocked(pid uint16) {
	if sent, ok := d.streams.unacked[pid]; ok {
		d.streams.pace.Ack(sent.number, time.Duration(d.now()))
		d.streams.held = d.streams.held && d.streams.pace.Full()
		delete(d.streams.unacked, pid)
		d.report.enteredLocked() // only now, because the stream keeps an unacknowledged message
		d.cursorMovedLocked()
	}
}

// cursorMovedLocked has the cursors of a persistent session stored soon.
func (d *deps) cursorMovedLocked() {
	if s := d.streams; d.params.durable && !s.saver && !d.life.isClosing() {
		s.saver = true
		d.life.startLocked()
		go d.saveCursors()
	}
}

// cursorChange is a cursor to store.
type cursorChange struct {
	reader         *streamReader
	filter, cursor string
}

// changedCursors returns the cursors that are not known to be stored. A cursor has the first unacknowledged
// message of each partition.
func (s *streamSource) changedCursors() (changes []cursorChange) {
	places := make(map[*streamReader][]streamPlace, len(s.readers))
	for _, r := range s.readers {
		for i := range r.partitions {
			places[r] = append(places[r], r.partitions[i].next)
		}
	}
	for _, d := range s.unacked {
		if p := d.partition; p != nil && d.place.before(places[p.reader][p.index]) && !planted("stream-cursor-ahead") {
			places[p.reader][p.index] = d.place
		}
	}
	for _, r := range s.readers {
		if cursor := encodeCursor(r.id, s.ids.until, places[r]); cursor != r.saved {
			changes = append(changes, cursorChange{r, r.sub.Filter, cursor})
		}
	}
	return changes
}

// saveCursors is the goroutine that stores cursors while they move. It has one batch in flight at most.
func (d *deps) saveCursors() {
	defer d.life.exited()
	defer d.guard("cursor")
	for d.awaitSave() {
		changes, done := d.beginSave()
		if len(changes) == 0 {
			return
		}
		left := len(changes)
		for _, c := range changes {
			d.be.Streams.SetCursor(d.params.ref, c.filter, c.cursor, func(err error) {
				d.mu.Lock()
				defer d.mu.Unlock()
				if err == nil {
					c.reader.saved, c.reader.idsUntil = c.cursor, reservedIDs(c.cursor)
				}
				if left--; left == 0 {
					close(done)
					d.streams.storedLocked()
				}
			})
		}
		select {
		case <-done:
		case <-d.life.ctx.Done():
			return
		}
	}
}

// awaitSave waits until the next batch is due. It returns false if the connection has ended.
func (d *deps) awaitSave() bool {
	select {
	case <-time.After(cursorInterval):
	case <-d.streams.ids.urgent:
	case <-d.life.ctx.Done():
	}
	return d.life.ctx.Err() == nil
}

// beginSave returns the next batch of cursors. If it is empty, saveCursors must exit.
func (d *deps) beginSave() (changes []cursorChange, done chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.streams
	changes = s.changedCursors()
	if s.saver = len(changes) > 0; s.saver {
		s.saving = make(chan struct{})
	} else if s.ids.awaited {
		s.storedLocked() // the reader that lacked a reservation has ended
	}
	return changes, s.saving
}

// endStreamsLocked returns the last cursors of a closed connection. It takes the unacknowledged messages out of the
// in-flight window, where they would count as dropped.
func (sc *scheduler) endStreamsLocked() (changes []cursorChange) {
	s := sc.streams
	if s == nil {
		return nil
	}
	if sc.params.durable {
		sc.sender.returnIDsLocked()
		changes = s.changedCursors()
	}
	for pid := range s.unacked {
		sc.sender.win.Drop(pid)
	}
	s.readers, s.due, s.ready, s.unacked = nil, nil, nil, nil
	return changes
}
