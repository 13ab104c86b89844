package session

import (
	"errors"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/session/internal/outbox"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// MaxWhole is the most that is kept in memory of one packet, in bytes. A message without a separate payload must fit
// into one log entry, and into one frame between nodes (4 MiB each), with what else is in them.
const MaxWhole = 3 << 20

// Spool holds a payload outside of memory. Any number of connections may read it, and it needs no Close.
type Spool = mqtt.Spool

// ErrNoSpace says that the disk has no space for a payload now. The call had no effect.
var ErrNoSpace = errors.New("no disk space for the payload")

// Evictable is a Spool whose payload the node may discard when it is short of disk space.
type Evictable interface {
	// Lost reports whether the payload was discarded. It does not block.
	Lost() bool
}

// lostPayload is the cause for which a client is disconnected when the node has discarded a payload for it.
const lostPayload = "no disk space for the payloads queued for the client"

func isLost(content io.ReaderAt) bool {
	e, ok := content.(Evictable)
	return ok && e.Lost()
}

// DisconnectEvicted disconnects the clients for which a discarded payload waits. That releases their other
// payloads, too.
func (s *Server) DisconnectEvicted() {
	for _, c := range s.reg.all() {
		c.mu.Lock()
		if c.writer.out.HasContent(isLost) || c.scheduler.local.hasLost() {
			c.life.closeLocked(causeOf(closeSlow, lostPayload))
		}
		c.mu.Unlock()
	}
}

func (p *localQueue) hasLost() bool {
	return slices.ContainsFunc(p.list[p.head:], func(q queued) bool { return isLost(q.m.Content) })
}

// validText reports whether a payload outside of memory is UTF-8. A discarded payload passes, so that the
// backend refuses it for the true reason.
func validText(content io.ReaderAt, size int) bool {
	buf := make([]byte, min(size, outbox.PieceBytes))
	for off := 0; off < size; {
		b := buf[:min(len(buf), size-off)]
		if n, _ := content.ReadAt(b, int64(off)); n < len(b) {
			return isLost(content)
		}
		cut := len(b)
		if off+len(b) < size { // the last character may go on in the next piece
			for i := 1; i < utf8.UTFMax && i <= len(b); i++ {
				if c := b[len(b)-i]; utf8.RuneStart(c) {
					if !utf8.FullRune(b[len(b)-i:]) {
						cut -= i
					}
					break
				}
			}
		}
		if !utf8.Valid(b[:cut]) {
			return false
		}
		off += cut
	}
	return true
}
