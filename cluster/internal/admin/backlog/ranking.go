package backlog

import (
	"cmp"
	"slices"
)

// ranking keeps the largest of the queues that it is offered. It never holds more than twice its limit.
type ranking struct {
	limit  int
	queues []queue
	full   bool // queues[limit-1] is the smallest queue that the last cut has kept
}

// compareQueues puts the larger queue first. Ties have a fixed order, so that their series do not alternate.
// Dead letters count, because the queue that has them is often empty. So is one that loses its jobs.
func compareQueues(a, b queue) int {
	return cmp.Or(cmp.Compare(b.Messages+b.DeadLetters, a.Messages+a.DeadLetters),
		cmp.Compare(min(b.Rejected+b.SentQoS0, 1), min(a.Rejected+a.SentQoS0, 1)),
		cmp.Compare(a.Number, b.Number), cmp.Compare(a.shard, b.shard))
}

func (r *ranking) offer(q queue) {
	if r.full && compareQueues(q, r.queues[r.limit-1]) > 0 {
		return
	}
	if r.queues = append(r.queues, q); len(r.queues) == 2*r.limit {
		r.queues, r.full = r.largest(), true
	}
}

// largest returns at most limit queues, the largest first.
func (r *ranking) largest() []queue {
	slices.SortFunc(r.queues, compareQueues)
	return r.queues[:min(len(r.queues), r.limit)]
}
