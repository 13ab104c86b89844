package checker

import "slices"

// maxDoublings is how often the retry delay doubles.
const maxDoublings = 6

// checkAttempts is I49 for one job.
func (q *queueIndex) checkAttempts(m *produced) {
	attempts := q.jobs[m.message()]
	for i, b := range attempts {
		single := q.entered(m, b.T) == 1
		for _, a := range attempts[:i] {
			if single && q.precedes(a, b) && (q.era(a.T) == q.era(b.T) || !q.undone(a.T, a.T)) {
				q.checkNextAttempt(a, b)
			}
		}
		fail := func(text string, more ...*Event) {
			q.r.add("I49", text, slices.Concat(m.all(Assigned, q.name)[:i+1], more, []*Event{q.created, m.Event})...)
		}
		switch limited := q.created.Count != 0; {
		case b.Props != "" && b.Stream.Attempt == 0:
			fail("an MQTT 5 delivery has no attempt number")
		case limited && b.number > q.lastAttempt():
			fail("a job has more attempts than the limit allows")
		case b.number > 1 && b.number-1 > q.mostFailures(m, b.T):
			fail("an attempt was counted that no worker can have had")
		case b.T < m.T+q.delays(1, b.number) && q.era(m.T) == q.era(b.T):
			fail("a job came again before its retry delays can have passed")
		case limited && b.number == q.lastAttempt() && !q.mayHaveTimedOut(m, b):
			if q.r.Streams.Alone++; b.beside != nil {
				fail("the last attempt of a job that has never timed out was not alone", b.beside.Event)
			}
		}
	}
}

// lastAttempt returns the highest attempt number of a queue with a limit. A first attempt is never kept alone, so
// a limit of 1 permits a second one.
func (q *queueIndex) lastAttempt() uint32 { return max(2, q.created.Count) }

// checkNextAttempt compares a delivery with an earlier one of the same job.
func (q *queueIndex) checkNextAttempt(a, b *attempt) {
	least := a.number
	if q.counted(a, b) {
		least++
	}
	if b.Stream.Attempt == 0 {
		b.number = max(b.number, least)
	}
	failed := b.number
	if a.Stream.Attempt == 0 { // its number may be higher, so that fewer delays lie between the two
		failed = least
	}
	switch {
	case b.number < a.number:
		q.r.add("I49", "an attempt number went back", a.Event, b.Event)
	case b.number < least:
		q.r.add("I49", "a failed attempt was not counted", a.Event, b.Event)
	case failed > a.number && q.era(a.T) == q.era(b.T):
		if q.r.Streams.Retries++; b.T < q.heldUntil(a)+q.delays(a.number, failed) {
			q.r.add("I49", "a job came again before its retry delay", q.created, a.Event, b.Event)
		}
	}
}

// counted reports whether the broker cannot have ended attempt a, which b follows, for its own reasons.
func (q *queueIndex) counted(a, b *attempt) bool {
	switch {
	case a.conn == b.conn || a.conn.confirmed > b.T:
		return true
	case a.conn.lost:
		return !q.disturbed(a.T, b.T)
	}
	return !q.impaired(a.Node, a.T, b.T) // U2
}

// delays returns the least time that a job waits between two of its attempts.
func (q *queueIndex) delays(from, to uint32) (sum int64) {
	for n := from; n < to; n++ {
		sum += int64(q.rules.RetryDelay)*1e9<<min(n-1, maxDoublings) - clockStep
	}
	return sum
}

// mostFailures returns how many attempts of a job can have failed before a time. Each connection that has ended
// may have been sent the job once more than its worker has read it.
func (q *queueIndex) mostFailures(m *produced, at int64) (n uint32) {
	heldAtEnd := map[*workerConn]bool{}
	for _, a := range q.jobs[m.message()] {
		if a.T < at {
			n++
			heldAtEnd[a.conn] = (a.released == forever || a.End != 0) && q.entered(m, at) == 1
		}
	}
	for _, c := range q.conns {
		if !heldAtEnd[c] && c.to != forever && q.openUntil(c, forever) < at && q.deadline(c.to, 0) > m.T {
			n++
		}
	}
	return n
}

// mayHaveTimedOut reports whether a job's own timeout can have ended an attempt before the last one.
func (q *queueIndex) mayHaveTimedOut(m *produced, last *attempt) bool {
	timeout := int64(q.rules.AckTimeout) * 1e9
	if timeout == 0 || last.T < m.T+q.delays(1, last.number)+timeout-clockStep && q.era(m.T) == q.era(last.T) {
		return false
	}
	return q.disturbed(m.T, last.T) || slices.ContainsFunc(q.jobs[m.message()], func(a *attempt) bool {
		i := slices.Index(a.conn.attempts, a)
		waited := i > 0 && a.conn.attempts[i-1].released == forever // its timer never ran
		return a.T < last.T && !waited && (a.conn.lost || a.conn.to-a.T > timeout-q.slack())
	})
}
