package state

// GroupProgress is what one partition of a consumer group contributes to the group's lag.
type GroupProgress struct {
	FeedView
	// Queued counts its unfinished messages. OldestAt is the publish time of the first one in unix ms, or 0.
	Queued   uint64
	OldestAt int64
	Workers  int
}

// GroupProgress describes a partition of a consumer group. It returns ErrNotServing if the shard does not serve
// such a one, or an error of QueueHead.
func (s *Shard) GroupProgress(ref QueueRef) (GroupProgress, error) {
	s.mu.RLock()
	sh := s.findShare(ref.Tenant, ref.Key)
	if sh == nil || sh.feed == nil || !s.answersFor(sh.key) {
		s.mu.RUnlock()
		return GroupProgress{}, ErrNotServing
	}
	p, number := GroupProgress{FeedView: *sh.feedView(), Queued: sh.box.count, Workers: len(sh.online)}, sh.sid
	s.mu.RUnlock()
	head, err := s.QueueHead(number, 0)
	p.OldestAt = head.PublishedAt
	return p, err
}
