package state

// hotList links the queues with hot entries, the one that was appended to last
// at the new end. Eviction starts at the old end.
type hotList struct{ newest, oldest *queue }

func (l *hotList) touch(q *queue) {
	if l.newest == q {
		return
	}
	l.remove(q)
	q.inHot = true
	q.older = l.newest
	if l.newest != nil {
		l.newest.newer = q
	}
	l.newest = q
	if l.oldest == nil {
		l.oldest = q
	}
}

func (l *hotList) remove(q *queue) {
	if !q.inHot {
		return
	}
	if q.newer != nil {
		q.newer.older = q.older
	} else {
		l.newest = q.older
	}
	if q.older != nil {
		q.older.newer = q.newer
	} else {
		l.oldest = q.newer
	}
	q.newer, q.older, q.inHot = nil, nil, false
}
