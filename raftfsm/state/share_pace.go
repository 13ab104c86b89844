package state

import "slices"

// An assigned message is in memory until the shard of its member has confirmed it. The members' windows do not bound
// that, because they count messages. All replicas must use the same values.
const (
	levelPacedShares = 26
	// maxUnconfirmedBytes is the size of such messages from which a shard assigns no further ones.
	maxUnconfirmedBytes = 8 << 20
	// unconfirmedMS is how long a message counts, so that an unavailable shard does not stop the other members.
	unconfirmedMS = 1000
)

// unconfirmedBytes is what an entry adds to originList.unconfirmed. A command counts while it has a time.
func (o *originated) unconfirmedBytes() int64 {
	if o.cmd == nil || o.msg == nil || o.at == 0 {
		return 0
	}
	return int64(len(o.msg.body))
}

// awaitsConfirmations reports whether the shares must not assign messages. Only an OriginDone or a Tick lifts that.
func (s *Shard) awaitsConfirmations() bool { return s.origins.unconfirmed >= maxUnconfirmedBytes }

// discountOverdue stops counting the messages that have been unconfirmed for too long.
func (s *Shard) discountOverdue() {
	for _, o := range s.origins.list {
		if size, age := o.unconfirmedBytes(), s.messageNow()-o.at; size > 0 && (age >= unconfirmedMS || age < 0) {
			s.origins.unconfirmed -= size
			o.at = 0
			s.rewriteOrigin(o)
		}
	}
}

// resumeShares begins with a pseudorandom share, so that the backlog of one does not hold up the others.
func (s *Shard) resumeShares() {
	if s.awaitsConfirmations() || s.restore != nil {
		return
	}
	var list []*share
	for sh := range s.shares.all {
		if sh.mayAssignMore() {
			list = append(list, sh)
		}
	}
	if len(list) == 0 {
		return
	}
	most, first := s.tickItems, fold(0, s.matcher.index)>>32%uint64(len(list))
	for _, sh := range slices.Concat(list[first:], list[:first]) {
		sh.assignBehind(s, &most)
	}
}
