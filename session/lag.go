package session

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// CleanReader is a clean session's subscription to a stream. Only its connection knows the cursor.
type CleanReader struct {
	command.SessionKey
	Filter, Cursor string
}

// ParseCursor decodes Subscription.Cursor. missed counts the messages lost to retention of which the client has yet
// to be told. A malformed cursor has no positions.
func ParseCursor(cursor string) (id uint64, positions []StreamPosition, missed uint64) {
	id, places := decodeCursor(cursor)
	for _, p := range places {
		positions, missed = append(positions, p.StreamPosition), missed+p.gap
	}
	return id, positions, missed
}

// MoveCursor returns a valid cursor with another stream's ID, and with each position replaced by the result of move.
func MoveCursor(cursor string, id uint64, move func(partition int, at StreamPosition) StreamPosition) string {
	_, idsUntil, places := parseCursor(cursor)
	for i := range places {
		places[i].StreamPosition = move(i, places[i].StreamPosition)
	}
	return encodeCursor(id, idsUntil, places)
}

// trackReader includes a connection in CleanReaders until it closes.
func (s *Server) trackReader(c *Conn) {
	if c.params.durable {
		return
	}
	if _, known := s.cleanReaders.LoadOrStore(c, nil); !known {
		context.AfterFunc(c.life.ctx, func() { s.cleanReaders.Delete(c) })
	}
}

// CleanReaders returns the stream subscriptions of clean sessions, in no order. It visits no other connection.
func (s *Server) CleanReaders() (list []CleanReader) {
	for key := range s.cleanReaders.Range {
		if c, ok := key.(*Conn); ok {
			list = c.scheduler.appendReaders(list)
		}
	}
	return list
}

func (sc *scheduler) appendReaders(list []CleanReader) []CleanReader {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.streams == nil {
		return list
	}
	changes := sc.streams.changedCursors()
	for _, r := range sc.streams.readers {
		cursor := r.saved
		for _, c := range changes {
			if c.reader == r {
				cursor = c.cursor
			}
		}
		list = append(list, CleanReader{sc.params.ref.SessionKey, r.sub.Filter, cursor})
	}
	return list
}

// FormatCursor returns the cursor that ParseCursor reads as id and positions.
func FormatCursor(id uint64, positions []StreamPosition) string {
	places := make([]streamPlace, len(positions))
	for i, p := range positions {
		places[i].StreamPosition = p
	}
	return encodeCursor(id, 0, places)
}
