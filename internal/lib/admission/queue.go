package admission

import "container/list"

// Demand is what a waiting client asks for. A small packet has the cost 1.
type Demand struct {
	// Cost is the work that the client starts when it is admitted.
	Cost int
	// Backlog is the cost of all its unfinished work, including Cost.
	Backlog int
	// Deliveries counts the messages whose acknowledgements are read only after the backlog.
	Deliveries int
	// Streaming is the result of Rate.Streaming.
	Streaming bool
}

// A level groups the clients with a similar demand. It gets twice as much capacity as the next level.
const (
	levels    = 5
	busyLevel = 3 // the first level of busy clients
)

func (d Demand) level() int {
	backlog := max(d.Backlog, d.Cost, 1) / (1 + d.Deliveries)
	if d.Streaming && backlog > 1 && d.Deliveries == 0 {
		return levels - 1
	}
	for level, limit := range [levels - 1]int{0, 1, 8, 64} {
		if backlog <= limit {
			return level
		}
	}
	return levels - 1
}

// queue decides which waiting client is next. Tenants take turns. Within a tenant the levels share the capacity, and
// each level is in the order of arrival. The zero value is empty.
type queue struct {
	tenants map[string]*tenantQueue
	turns   list.List // of *tenantQueue
	busy    int       // waiters from busyLevel on
}

// tenantQueue serves the level with the earliest virtual time, which advances with the cost that is admitted.
type tenantQueue struct {
	name    string
	turn    *list.Element
	size    int
	waiters [levels]list.List // of *Waiter
	due     [levels]uint64
	now     uint64
}

func (q *queue) push(tenant string, w *Waiter, level int) {
	t := q.tenants[tenant]
	if t == nil {
		if q.tenants == nil {
			q.tenants = map[string]*tenantQueue{}
		}
		t = &tenantQueue{name: tenant}
		t.turn, q.tenants[tenant] = q.turns.PushBack(t), t
	}
	t.size++
	w.tenant = t
	q.link(w, level)
}

func (q *queue) link(w *Waiter, level int) {
	t := w.tenant
	t.due[level] = max(t.due[level], t.now) // an empty level saves nothing up
	w.level, w.position = level, t.waiters[level].PushBack(w)
	if level >= busyLevel {
		q.busy++
	}
}

func (q *queue) unlink(w *Waiter) {
	w.tenant.waiters[w.level].Remove(w.position)
	if w.position = nil; w.level >= busyLevel {
		q.busy--
	}
}

// move puts a waiter at the end of another level. One that was promoted is not demoted again, or a backlog near a
// boundary would lose its place for ever.
func (q *queue) move(w *Waiter, level int) {
	if level < w.level || level > w.level && !w.promoted {
		w.promoted = level < w.level
		q.unlink(w)
		q.link(w, level)
	}
}

func (q *queue) remove(w *Waiter) {
	q.unlink(w)
	if w.tenant.size--; w.tenant.size == 0 {
		q.turns.Remove(w.tenant.turn)
		delete(q.tenants, w.tenant.name)
	}
}

// pop removes the next waiter from a queue that is not empty.
func (q *queue) pop() *Waiter {
	t, next := q.turns.Front().Value.(*tenantQueue), -1
	q.turns.MoveToBack(t.turn)
	for level := range levels {
		if t.waiters[level].Len() > 0 && (next < 0 || t.due[level] < t.due[next]) {
			next = level
		}
	}
	w := t.waiters[next].Front().Value.(*Waiter)
	t.now = t.due[next]
	t.due[next] += uint64(w.cost) << next
	q.remove(w)
	return w
}
