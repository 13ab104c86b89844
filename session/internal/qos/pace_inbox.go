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
}

// notePaced follows the admission of an inbox delivery. A client that never has minInboxPaced in flight needs no Pace.
func (w *Window) notePaced() {
	switch {
	case w.pace != nil:
		w.pace.Send()
	case w.limit == math.MaxUint16 && w.inbox.n >= minInboxPaced:
		w.pace = &inboxPace{Pace: Pace{least: minInboxPaced, seconds: inboxPaceSeconds, sent: uint64(w.inbox.n), keepsExtra: true}}
	}
}

// Paced reports whether the window needs NoteRead.
func (w *Window) Paced() bool { return w.pace != nil }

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
	if w.pace == nil {
		return math.MaxUint16
	}
	return int(w.pace.window() - min(w.pace.sent-w.pace.read, w.pace.window()))
}

// PaceHalfFree reports whether the client of a paced window has read enough for another page to be worth fetching.
// What silence has added to the window stays full, because the client may need it for its next batch.
func (w *Window) PaceHalfFree() bool {
	return w.pace.sent-w.pace.read <= (w.pace.window()+w.pace.extra)/2
}

// TickPace is Pace.Tick for a paced window. It reports whether the client is silent and may be sent more.
func (w *Window) TickPace(now time.Duration) bool {
	w.pace.Tick(now)
	return now >= w.pace.growAt && !w.pace.Full()
}
