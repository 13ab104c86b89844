package habit

import "sync/atomic"

const (
	owed = 1 << iota
	arrived
)

// ledger records the state of each delivery. Numbers below expected are the habit's results. Number expected+n
// is the request that causes result n, if the habit has requests.
type ledger struct {
	expected int
	states   []atomic.Uint32

	received   atomic.Int64 // distinct results
	duplicates atomic.Int64
}

func (l *ledger) expect(results int) {
	l.expected, l.states = results, make([]atomic.Uint32, 2*results)
}

// owe records that the broker has promised count deliveries, starting at first.
func (l *ledger) owe(first, count int) {
	for n := range count {
		l.states[first+n].Or(owed)
	}
}

// arrive records a delivery and reports whether it is new.
func (l *ledger) arrive(n int) bool {
	if n < 0 || n >= len(l.states) {
		return false
	}
	if l.states[n].Or(arrived)&arrived != 0 {
		l.duplicates.Add(1)
		return false
	}
	if n < l.expected {
		l.received.Add(1)
	}
	return true
}

func (l *ledger) missing() (count int) {
	for n := range l.states {
		if l.states[n].Load() == owed {
			count++
		}
	}
	return count
}
