package checker

import (
	"cmp"
	"slices"
)

// queueIndex is what the workers of one declared queue or consumer group have seen.
//
// During a fault, a worker can read a job that the broker has long taken back, and its PUBACK can be lost. The
// rules therefore use only what workerConn.confirmed and attempt.finished prove.
type queueIndex struct {
	*streamIndex
	created *Event
	name    string
	rules   QueueRules
	conns   []*workerConn
	jobs    map[msgKey][]*attempt // in the order of arrival
	arrived []*attempt
	group   *groupIndex // nil for a queue that publishers feed
}

// workerConn is one connection of a worker. The worker acknowledges in order, but may leave jobs out.
type workerConn struct {
	from, to int64 // to is forever while it is open
	lost     bool  // the worker did not close it
	// confirmed is a time until which the broker has certainly not ended the connection.
	confirmed int64
	attempts  []*attempt
}

// attempt is one delivery of a job.
type attempt struct {
	*Event
	conn *workerConn
	// number is the attempt number. For MQTT 3.1.1, checkAttempts sets a lower bound.
	number uint32
	// released is when the worker acknowledged this job or a later one, or forever. Until then, the broker can take
	// the job back only by ending the connection.
	released int64
	// finished says that the broker has certainly committed the PUBACK.
	finished bool
	// beside is another job that the worker held at the same time.
	beside *attempt
}

func (s *streamIndex) indexQueue(created *Event) *queueIndex {
	q := &queueIndex{streamIndex: s, created: created, name: created.Stream.Queue, jobs: map[msgKey][]*attempt{}}
	if created.Stream.Rules != nil {
		q.rules = *created.Stream.Rules
	}
	if created.Stream.Name != "" {
		q.group = q.indexGroup()
	}
	type key struct {
		client string
		number int32
	}
	conns := map[key]*workerConn{}
	for _, e := range slices.Concat(q.events(WorkerJoined), q.events(WorkerLeft), q.events(Assigned)) {
		c := conns[key{e.Client, e.Conn}]
		if c == nil {
			c = &workerConn{to: forever}
			conns[key{e.Client, e.Conn}], q.conns = c, append(q.conns, c)
		}
		switch e.Kind {
		case WorkerJoined:
			c.from, c.confirmed = e.T, e.T
		case WorkerLeft:
			c.to, c.lost = e.T, e.Err != ""
		default:
			a := &attempt{Event: e, conn: c, number: max(1, e.Stream.Attempt)}
			c.attempts, q.arrived = append(c.attempts, a), append(q.arrived, a)
			q.jobs[e.message()] = append(q.jobs[e.message()], a)
		}
	}
	for _, c := range q.conns {
		q.gatherEvidence(c)
	}
	return q
}

// events returns the queue's events of one kind.
func (q *queueIndex) events(kind Kind) (list []*Event) {
	for _, e := range q.byKind[kind] {
		if e.Stream.Queue == q.name {
			list = append(list, e)
		}
	}
	return list
}

// gatherEvidence draws two conclusions that hold during any fault. A connection that gets a job has lasted until that
// job was published. And one that gets a whole prefetch of further jobs has had the PUBACK before them committed.
func (q *queueIndex) gatherEvidence(c *workerConn) {
	slices.SortStableFunc(c.attempts, func(a, b *attempt) int { return cmp.Compare(a.Stream.Nth, b.Stream.Nth) })
	released := int64(forever)
	for i, a := range slices.Backward(c.attempts) {
		c.confirmed = max(c.confirmed, q.messages[a.message()].T)
		if a.End != 0 {
			released = a.End
			if a.finished = q.rules.Prefetch != 0 && i+q.rules.Prefetch < len(c.attempts); a.finished {
				c.confirmed = max(c.confirmed, a.End)
			}
			a.finished = a.finished || q.deadline(a.End, 0) < min(c.to, q.end)
		}
		a.released = released
	}
}

// openUntil returns the latest time, up to at, until which the broker has certainly not ended a connection.
func (q *queueIndex) openUntil(c *workerConn, at int64) int64 {
	seen := min(at, c.to, q.end)
	if c.lost {
		seen = min(seen, c.to-q.slack())
	}
	if q.disturbed(seen, seen) {
		seen = min(seen, q.firstFault(c.from, seen)-q.slack())
	}
	return max(seen, min(at, c.confirmed))
}

// heldUntil returns a time before which the broker has neither finished an attempt nor taken its job back.
func (q *queueIndex) heldUntil(a *attempt) int64 { return q.openUntil(a.conn, a.released) }

// precedes reports whether the broker certainly began attempt a before it ended b.
func (q *queueIndex) precedes(a, b *attempt) bool {
	if a.conn == b.conn {
		return a.Stream.Nth < b.Stream.Nth
	}
	return a.T < q.openUntil(b.conn, b.T)
}

// entered returns how often a message may have entered the queue by a time. Workers cannot tell the copies apart.
func (q *queueIndex) entered(m *produced, at int64) int {
	n := m.copies(q.created.Stream.Dedup)
	if q.group != nil {
		n *= max(1, q.passes(m, at))
	}
	for _, e := range m.all(Retried, q.name) {
		if e.T <= at {
			n++
		}
	}
	return n
}
