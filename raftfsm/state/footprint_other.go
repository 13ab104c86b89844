package state

// The heap that each item takes in a replica besides its text, in bytes. TestEveryRecordIsCounted checks them.
const (
	willFootprint      = 70
	cleanSubFootprint  = 220 // with its copy on the client's node
	snFootprint        = 100
	inboundFootprint   = 50
	cursorFootprint    = 45
	partitionFootprint = 1150
	declaredFootprint  = 950 // in addition
	memberFootprint    = 180
	authorFootprint    = 230
	payloadFootprint   = 180
	receiptFootprint   = 45
	commandFootprint   = 190 // the receipt of a device command
	cleanFilterCopies  = 3   // of the text of a clean session's subscription
	logFootprint       = 500
	segmentFootprint   = 90
)

// smallWill is the size beyond which the bytes of a will count twice. An outage publishes all wills at once, and the
// node then needs memory for their copies.
const smallWill = 4 << 10

// OtherFootprint estimates the bytes of heap that this replica's state takes besides that in Footprint. A
// change of a session or a partition counts from the next write-back.
func (s *Shard) OtherFootprint() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.split.Phase.Child() { // its parent reports the same state
		return 0
	}
	// No operator can remove an author, so authors count only as long as there are as many retained topics.
	authors := min(len(s.retained.authors.byKey), int(s.retained.count))
	n := authors*authorFootprint + len(s.msgs.bodies.byID)*payloadFootprint + s.dedupIDs*dedupIDBytes + s.commands.footprint
	n += (s.subscriptions-int(s.footprint.subscriptions))*cleanSubFootprint + int(s.footprint.cleanFilterBytes)*cleanFilterCopies
	for _, words := range s.receipts {
		n += len(words) * receiptFootprint
	}
	for _, l := range s.logs.byID {
		n += logFootprint + l.Segments()*segmentFootprint
	}
	return s.queues.footprint + int64(n)
}

// countFootprint replaces what a queue adds to OtherFootprint.
func (qs *queueStore) countFootprint(q *queue, bytes int) {
	qs.footprint -= int64(q.counted)
	q.counted = uint32(bytes)
	qs.footprint += int64(q.counted)
}

func (ss *session) otherFootprint() (n int) {
	if ss.will != nil {
		n += willFootprint + len(ss.will.body) + max(0, len(ss.will.body)-smallWill)
	}
	if ss.cancelled != nil {
		n += willFootprint + len(ss.cancelled.body)
	}
	if ss.sn != nil {
		if n += snFootprint + len(ss.sn.topics); ss.will == nil {
			n += len(ss.sn.keptWill)
		}
	}
	if len(ss.tenant.cursors) > 0 {
		for _, u := range ss.subs {
			if cursor := u.cursor(); cursor != "" {
				n += cursorFootprint + len(cursor)
			}
		}
	}
	return n + len(ss.inbound)*inboundFootprint
}

func (p *partition) otherFootprint() int {
	n := partitionFootprint + len(p.key.ClientID) + len(p.route.filter)
	if sh, ok := p.kind.(*share); ok {
		if n += len(sh.members) * memberFootprint; sh.declared != nil {
			n += declaredFootprint
		}
	}
	return n
}

// otherFootprint is 0, because the declared queue counts for its dead letters.
func (*deadLetters) otherFootprint() int { return 0 }
