package state

// timer is the place of a queue in a heap of due times.
type timer struct {
	due int64
	pos int
}

// timers orders queues by one of their timers, and then by their number.
type timers[O timerOrder] struct{ heap indexedHeap[*queue, O] }

type timerOrder interface {
	heapOrder[*queue]
	timer(*queue) *timer
}

// byDeadline has exact times. byExpiry has those of entries in memory, which may be too early but never too late.
type (
	byDeadline struct{}
	byExpiry   struct{}
)

func (byDeadline) timer(q *queue) *timer  { return &q.life }
func (byDeadline) position(q *queue) *int { return &q.life.pos }
func (byDeadline) less(a, b *queue) bool  { return dueBefore(a, b, a.life.due, b.life.due) }

func (byExpiry) timer(q *queue) *timer  { return &q.expiry }
func (byExpiry) position(q *queue) *int { return &q.expiry.pos }
func (byExpiry) less(a, b *queue) bool  { return dueBefore(a, b, a.expiry.due, b.expiry.due) }

func dueBefore(a, b *queue, x, y int64) bool { return x < y || x == y && a.sid < b.sid }

// update sets the timer of a queue. 0 stops it.
func (t *timers[O]) update(q *queue, due int64) {
	if tm := t.heap.order().timer(q); tm.due != due {
		tm.due = due
		t.heap.update(q, due != 0)
	}
}

// first returns the earliest due time, or 0.
func (t *timers[O]) first() int64 {
	if len(t.heap) == 0 {
		return 0
	}
	return t.heap.order().timer(t.heap[0]).due
}

// popDue stops the first timer that is due, and returns its queue or nil.
func (t *timers[O]) popDue(now int64) *queue {
	if due := t.first(); due == 0 || due > now {
		return nil
	}
	q := t.heap[0]
	t.update(q, 0)
	return q
}

// earliest returns the earlier of two times, where 0 means never.
func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
