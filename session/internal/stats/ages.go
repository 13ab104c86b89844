package stats

import (
	"slices"
	"time"
)

// maxMarks bounds the memory of an Ages. With more observations than that, an age can be up to a tenth too low.
const maxMarks = 32

// Position is a place in each of the two sequences in which a connection sends messages.
type Position = [2]uint64

// Ages tells how long the oldest message in flight has waited, without a timestamp for each message. The caller
// observes the in-flight window periodically, and a message counts as sent when it is first observed. An age is
// therefore never too high. The zero value is ready.
type Ages struct {
	marks []mark // oldest first
}

// mark records that all messages before next had been sent at a time.
type mark struct {
	at   int64
	next Position
}

// open reports whether a message before the mark is still in flight.
func (m *mark) open(oldest Position) bool { return oldest[0] < m.next[0] || oldest[1] < m.next[1] }

// Observe records a window whose oldest message is at oldest, and whose next message will be at or after next.
func (a *Ages) Observe(now int64, oldest, next Position) {
	a.marks = slices.DeleteFunc(a.marks, func(m mark) bool { return !m.open(oldest) })
	if n := len(a.marks); oldest == next || n > 0 && a.marks[n-1].next == next {
		return
	}
	if len(a.marks) == maxMarks {
		a.thin()
	}
	a.marks = append(a.marks, mark{at: now, next: next})
}

// thin removes the mark whose neighbours are closest to each other, which keeps the marks evenly spaced.
func (a *Ages) thin() {
	gap := func(i int) int64 { return a.marks[i+1].at - a.marks[i-1].at }
	best := 1
	for i := 2; i < len(a.marks)-1; i++ {
		if gap(i) < gap(best) {
			best = i
		}
	}
	a.marks = slices.Delete(a.marks, best, best+1)
}

// Oldest returns the age of the message at oldest, or 0 if it has not been observed.
func (a *Ages) Oldest(now int64, oldest Position) time.Duration {
	for i := range a.marks {
		if a.marks[i].open(oldest) {
			return time.Duration(now - a.marks[i].at)
		}
	}
	return 0
}
