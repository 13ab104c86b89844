package state

import (
	"cmp"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A share's side of queueOwner. Its record is in share_record.go.

// limits divides those of the shared subscription evenly among its partitions.
func (sh *share) limits(set *command.ShardSettings) (messages, bytes uint64) {
	messages, bytes = cmp.Or(set.ShareMaxMessages, set.InboxMaxMessages), cmp.Or(set.ShareMaxBytes, set.InboxMaxBytes)
	part := func(limit uint64) uint64 {
		if limit == command.Unlimited {
			return 0
		}
		return perPartition(limit, sh.part.Count)
	}
	return part(messages), part(bytes)
}

func (sh *share) active() bool  { return len(sh.online) > 0 }
func (sh *share) label() string { return "share " + sh.key.ClientID }

func (sh *share) deadline() int64 {
	if q := sh.declared; q != nil {
		return earliest(earliest(q.restEnd, q.shelf.deadline()), sh.idsDue(q.DedupWindowS))
	}
	return sh.deleteAt
}

func (sh *share) onDeadline(s *Shard, t *tick) {
	q := sh.declared
	if q == nil {
		sh.end(s)
		return
	}
	switch sh.expireIDs(s, q.DedupWindowS, &t.trim); {
	case !s.reached(q.restEnd):
	case q.isLegacy(s):
		sh.endRest(s)
	default:
		sh.endDelays(s)
	}
	if s.reached(q.shelf.deadline()) {
		sh.checkShelf(s)
	}
}

// mayExpire leaves an assigned message to its member. It is judged when it comes back.
func (sh *share) mayExpire(num uint64) bool { return !sh.isAssigned(num) }

func (sh *share) onExpiry(s *Shard, num uint64, _ *tick) int { return 1 + sh.expireWaiting(s, num) }

func (sh *share) afterLoad(*Shard) error {
	if sh.declared != nil && sh.declared.dead == nil {
		return fmt.Errorf("%s has no record of its dead letters: %w", sh.label(), ErrCorrupt)
	}
	return nil
}

func (sh *share) afterRestore(s *Shard, _ *command.Restore, pause int64) {
	sh.postponeIDs(s, pause)
	for len(sh.online) > 0 {
		sh.setOffline(s, sh.online[0])
	}
	if sh.awaitedUntil != 0 {
		sh.awaitedUntil += pause
	}
	if sh.deleteAt != 0 {
		sh.deleteAt += pause
		sh.schedule(s)
	}
}

// afterRecovery assigns nothing until the remaining members have reported their state again.
func (sh *share) afterRecovery(s *Shard) {
	for _, m := range sh.members {
		sh.setOffline(s, m)
	}
	sh.recoverPartition(s)
	if sh.markDirty(s); sh.declared != nil {
		sh.declared.dead.afterRecovery(s)
	}
}

func (sh *share) describe(s *Shard, f *Filling) {
	f.Filters, f.Partitions, f.DeadLetterOverflow = []string{sh.route.filter}, int(sh.part.Count), sh.options().DeadLetterOverflow
	if f.Group = sh.feed != nil; sh.keepS != 0 {
		f.KeptOverflow = sh.overflow(s)
	}
}
