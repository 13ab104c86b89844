package qos

import (
	"math"
	"time"
)

// A client without a Receive Maximum is sent minInboxPaced inbox deliveries ahead, plus inboxPaceSeconds of its work.
// With each round trip of a fast client, the messages in flight thus grow by a factor of 1.5 to 3 or more.
const minInboxPaced, inboxPaceSeconds = 32, 3

// inboxPace is the Pace of a Window's inbox deliveries.
type inboxPace struct {
	Pace
	readTo uint64 // the highest sequence that the client has acknowledged
	ended  bool   // the client has been silent with a full window, so it may acknowledge in batches
}

// notePaced follows the admission of an inbox delivery. A client that never has minInboxPaced in flight needs no Pace.
func (w *Window) notePaced() {
	switch {
	case w.pace != nil:
		w.pace.Send()
	case w.limit == math.MaxUint16 && w.inbox.n >= minInboxPaced:
		w.pace = &inboxPace{Pace: Pace{least: minInboxPaced, seconds: inboxPaceSeconds, sent: uint64(w.inbox.n)}}
	}
}

// Paced reports whether the window needs NoteRead.
func (w *Window) Paced() bool { return w.pace != nil && !w.pace.ended }

// NoteRead must precede the Puback, Pubrec or Pubcomp of a paced window. The client has also read all earlier deliveries.
func (w *Window) NoteRead(pid uint16, now time.Duration) {
	f, seq, ok := w.find(pid)
	p := w.pace
	if !ok || f != &w.inbox || seq <= p.readTo && w.delivery(f, seq).State != Sent {
		return
	}
	read := p.read
	for s := max(p.readTo+1, f.base); s <= seq; s++ {
		if f.at(s) != 0 {
			read++
		}
	}
	p.readTo = max(p.readTo, seq)
	p.Ack(read, now)
}

// PaceRoom returns how many more inbox deliveries the client's pace allows. Send does not enforce it.
func (w *Window) PaceRoom() int {
	if !w.Paced() {
		return math.MaxUint16
	}
	return int(w.pace.window() - min(w.pace.sent-w.pace.read, w.pace.window()))
}

// PaceHalfFree reports whether the client of a paced window has read enough for another page to be worth fetching.
func (w *Window) PaceHalfFree() bool { return w.pace.sent-w.pace.read <= w.pace.window()/2 }

// TickPace ends the pacing of a client that has been silent for too long, and reports whether it has ended.
func (w *Window) TickPace(now time.Duration) bool {
	w.pace.ended = w.pace.ended || now >= w.pace.growAt
	return w.pace.ended
}
