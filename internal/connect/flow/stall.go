package flow

import (
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Acknowledgements go out in order, so a window that is full of stored or filtered messages gets no new one
// while its oldest message fails. Isolation then has to send a stored message again as its control.

// reopenControls reopens the newest messages that were stored in a batch, if no other control is left. It
// reopens no message twice.
func (d *delivery) reopenControls() {
	open := d.open()
	if slices.ContainsFunc(open, untried) {
		return
	}
	missing := enoughControls - open[0].controls
	for _, e := range slices.Backward(d.entries) {
		if missing <= 0 || e == open[0] {
			return
		}
		if e.record.Stored && !e.served {
			e.served, e.early, e.record.Stored = true, false, false
			missing--
		}
	}
}

func untried(e *entry) bool { return e.failures == 0 }

// witness returns a copy of the last stored message if a few suspects have stalled the window, and else nil.
// A target that drops duplicates may accept it while it can store nothing, so it is the last resort, and is
// not used against an error that is usually temporary.
func (d *delivery) witness(open []*entry) *entry {
	stalled := len(d.entries) > len(open) && time.Since(d.admitted) >= longPatience
	if !stalled || d.last == nil || len(open) > weakControls || open[0].controls >= len(open) ||
		slices.ContainsFunc(open, untried) || temporary(open[0].err) {
		return nil
	}
	return &entry{Message: d.last.Message, record: sink.Record{Data: d.last.record.Data}, counted: true}
}
