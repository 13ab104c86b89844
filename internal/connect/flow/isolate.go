package flow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Isolation decides whether a message that keeps failing on its own, a suspect, is bad or the target is.
//
// Each attempt sends either a suspect or a later message, the control, chosen at random. If the failures do
// not depend on the message, then a success is as likely to be the suspect's as the control's, however the
// target flaps. So the chance that n controls succeed and a good suspect never does is about 2^-n.
const (
	// isolateAfter is how often the oldest message fails on its own before later messages may overtake it.
	isolateAfter = 3
	// enoughControls is how many controls must succeed while a suspect fails.
	enoughControls = 20
	// weakControls is the number of controls below which a flapping target clears a suspect.
	weakControls = 5
	// shortPatience is how long a message must have failed with an unknown error.
	shortPatience = 2 * time.Second
	// longPatience is how long it must have failed with an error that is usually temporary, or after the
	// first of too few controls.
	longPatience = 5 * time.Minute
	// flappingLasts is how long too few controls prove nothing after the target has stored a suspect.
	flappingLasts = time.Hour
	// lookahead bounds the entries among which a control is chosen.
	lookahead = 2 * WindowSize
	// hurriedControls is how many controls in a row may fail before the session pauses.
	hurriedControls = 3
)

// suspicion is what is known about a message that has failed on its own.
type suspicion struct {
	failures int
	err      error     // of the last failure
	since    time.Time // of the first failure
	// controls counts those that succeeded since the first failure.
	controls     int
	firstControl time.Time
	// recheck says that the message has not been tried since its first control.
	recheck bool
}

func (s *suspicion) fail(err error) {
	if s.failures++; s.failures == 1 {
		s.since = time.Now()
	}
	s.err, s.recheck = err, false
}

// temporary reports whether an error usually passes, or is repaired, without a change of the message.
func temporary(err error) bool {
	return errors.As(err, new(*sink.BusyError)) || sink.IsRefusal(err) && !sink.IsAmbiguous(err)
}

// patient reports whether an error gets longPatience. A series of bad messages is waited for only once.
func (d *delivery) patient(err error) bool {
	return temporary(err) && time.Since(d.outwaited) > longPatience
}

// remaining is how much longer a suspect must fail before it can become a dead letter.
func (d *delivery) remaining(e *entry) time.Duration {
	if d.patient(e.err) {
		return longPatience - time.Since(e.since)
	}
	return shortPatience - time.Since(e.since)
}

// isolates reports whether later messages may overtake the oldest one.
func (d *delivery) isolates(oldest *entry) bool {
	return oldest.controls > 0 ||
		oldest.failures >= isolateAfter && (!d.patient(oldest.err) || d.remaining(oldest) <= 0)
}

// awaitsControl reports whether a new message should be tried at once.
func (d *delivery) awaitsControl(failure error) bool {
	open := d.open()
	return len(open) > 0 && d.isolates(open[0]) && chooseControl(open) == nil && len(d.entries) < lookahead &&
		!mustPause(failure)
}

// controlsFail reports whether the target seems to be down. One failure is enough if it has just flapped.
func (d *delivery) controlsFail() bool {
	return d.hurried > hurriedControls || d.hurried > 0 && time.Since(d.recovered) < longPatience
}

// mustPause reports whether an error says that the next attempt would be in vain, too.
func mustPause(err error) bool {
	busy, ok := errors.AsType[*sink.BusyError](err)
	return ok && busy.After > 0 || sink.IsOutage(err)
}

// chooseControl returns the next message that is no suspect, or nil. After a control has failed it returns a
// random one, to get past a series of bad messages.
func chooseControl(open []*entry) *entry {
	later := slices.DeleteFunc(slices.Clone(open[1:]), func(e *entry) bool { return e.controls > 0 })
	switch {
	case len(later) == 0:
		return nil
	case slices.ContainsFunc(later, func(e *entry) bool { return e.failures > 0 }):
		return later[rand.IntN(len(later))]
	default:
		return later[0]
	}
}

// candidates returns the entries among which the next attempt chooses. While controls fail, too, the only
// suspect among them is the oldest one, to spare the target.
func (d *delivery) candidates(open []*entry, control *entry) (all []*entry) {
	outage := control != nil && d.controlsFail()
	for i, e := range open {
		switch proven := e.controls >= enoughControls; {
		case e.recheck || proven && d.remaining(e) <= 0:
			return []*entry{e}
		case !proven && (i == 0 || e.controls > 0 && !outage):
			all = append(all, e)
		}
	}
	if control != nil {
		all = append(all, control)
	}
	return all
}

// isolate is step while the oldest message is a suspect.
func (d *delivery) isolate(ctx context.Context) (time.Duration, error) {
	d.admit(d.w.peek(len(d.entries), lookahead))
	d.reopenControls()
	open := d.open()
	control := cmp.Or(d.witness(open), chooseControl(open))
	candidates := d.candidates(open, control)
	if len(candidates) == 0 {
		return min(d.remaining(open[0]), longestPause), open[0].err
	}
	e := candidates[rand.IntN(len(candidates))]
	again := e.counted
	err := d.attempt(ctx, []*entry{e})
	if err == nil {
		e.early = e.record.Stored && e != open[0]
		if e == control {
			e.served = true
			if e.record.Stored && (!again || !e.record.Repeated) { // dropping a duplicate needs no write
				countControl(open, candidates)
			}
		}
		return 0, nil
	}
	if ctx.Err() == nil && !sink.IsOutage(err) {
		if e.fail(err); d.convict(e, open) {
			return 0, nil
		}
	}
	// A suspect is expected to fail. Only failing controls indicate an outage.
	var pause time.Duration
	if e == control {
		d.hurried++
	}
	if mustPause(err) || control == nil || e == control && d.controlsFail() {
		pause = d.nextPause(err)
	}
	if pause == 0 || control == nil && open[0].controls > 0 && !sink.IsOutage(err) {
		d.note(fmt.Errorf("message %s is being retried while later ones succeed: %w", e.ID, err))
	} else {
		d.report(err, pause)
	}
	return pause, err
}

// countControl notes a successful control for the suspects that could have been chosen in its place. Other
// messages that have failed on their own become suspects.
func countControl(open, candidates []*entry) {
	for _, e := range open {
		if e.failures == 0 || e.record.Settled() || e.controls > 0 && !slices.Contains(candidates, e) {
			continue
		}
		if e.controls++; e.controls == 1 {
			e.firstControl, e.recheck = time.Now(), true
		}
	}
}

// acquit forgets the failures of a stored message. The target was to blame for them, so weak evidence against
// other messages is dropped too, and all of it if the stored message was the oldest one.
func (d *delivery) acquit(stored *entry) {
	d.recovered, stored.suspicion = time.Now(), suspicion{}
	for _, e := range d.entries[1:] {
		if stored == d.entries[0] || e.controls < weakControls {
			e.suspicion = suspicion{}
		}
	}
}

// convict rejects a suspect that has just failed, if there is enough evidence against it.
func (d *delivery) convict(e *entry, open []*entry) bool {
	failing := 0
	for _, other := range open {
		if other.failures > 0 {
			failing++
		}
	}
	// A quiet source or a small window may never supply enough controls.
	outlasted := e.controls >= failing && time.Since(e.firstControl) >= longPatience &&
		time.Since(d.recovered) >= flappingLasts
	if d.remaining(e) > 0 || e.controls < enoughControls && !outlasted {
		return false
	}
	if temporary(e.err) {
		d.outwaited = time.Now()
	}
	e.record.Rejected = fmt.Errorf("failed %d times while the target stored other messages: %w",
		e.failures, e.err)
	d.backoff, d.hurried = 0, 0
	d.report(nil, 0)
	return true
}
