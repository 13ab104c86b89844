package session

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/router"
)

// streamGone continues a reader whose stream was deleted. A subscription names its stream, so it goes on with the next
// stream of that name.
func (sc *scheduler) streamGone(p *streamPartition) {
	r := p.reader
	next, err := sc.be.Streams.OpenStream(r.ctx, sc.params.ident.Tenant, r.Name, StreamEarliest)
	switch {
	case errors.Is(err, ErrNoStream):
		if !sc.awaitSuccessor(p) {
			sc.streams.owner.streamDeleted(r, sc.params.durable)
		}
	case err != nil || next.ID == r.id: // a restore has just brought it back
		sc.takePage(p, nil, ErrUnavailable)
	case r.Filter != "" && !router.Overlap(r.Filter, next.Filter):
		sc.streams.owner.streamDeleted(r, false)
	default:
		sc.followSuccessor(r, &next)
	}
}

// awaitSuccessor lets a partition rest until its next wake-up, if the stream was deleted before this connection of a
// persistent session. A disconnect would then repeat on every connection.
func (sc *scheduler) awaitSuccessor(p *streamPartition) bool {
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if p.reader.found || !sc.params.durable {
		return false
	}
	if p.busy = false; p.woken {
		sc.wakePartitionLocked(p)
	}
	return true
}

// followSuccessor replaces a reader with one at the start of another stream.
func (sc *scheduler) followSuccessor(old *streamReader, next *StreamCursor) {
	places := make([]streamPlace, len(next.Positions))
	for i, first := range next.Positions { // the offset 1 makes a gap of what retention has removed
		places[i].StreamPosition = StreamPosition{Timeline: first.Timeline, Offset: 1}
	}
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if old.ctx.Err() != nil || sc.life.isClosing() {
		return // the subscription has ended, or another partition was faster
	}
	sub := old.sub
	sub.Cursor = encodeCursor(next.ID, old.idsUntil, places)
	r := sc.putReaderLocked(&sub)
	r.saved = old.saved
	sc.startReaderLocked(r)
	sc.cursorMovedLocked()
}
