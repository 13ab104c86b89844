package state

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// DeadReason says why a message is a dead letter.
type DeadReason uint32

// The reasons for a dead letter.
const (
	DeadDeliveryLimit DeadReason = 1
	DeadExpired       DeadReason = 2
	DeadOverflow      DeadReason = 3
	DeadTooLarge      DeadReason = 4
	DeadDenied        DeadReason = 5
	DeadRejected      DeadReason = 6
	DeadUnconfirmed   DeadReason = 7
)

// String is the name of the reason in the admin API, or "" for none.
func (r DeadReason) String() string {
	return map[DeadReason]string{
		DeadDeliveryLimit: "delivery_limit", DeadExpired: "expired", DeadOverflow: "overflow",
		DeadTooLarge: "too_large", DeadDenied: "denied", DeadRejected: "rejected", DeadUnconfirmed: "unconfirmed",
	}[r]
}

// deadLetters holds the messages that a partition of a declared queue has given up. They have no reader, no deadline
// and no expiry: only an operator takes them out.
type deadLetters struct {
	queue
	of *share
}

func (sh *share) addDeadLetters(s *Shard, sid uint64) *deadLetters {
	d := &deadLetters{of: sh}
	d.queue = newQueue(d, deadTraits, sh.tenant, sh.key.ClientID)
	d.sid, d.box = sid, newInbox()
	sh.declared.dead, s.queues.byID[sid] = d, &d.queue
	return d
}

func (d *deadLetters) forget(s *Shard) {
	s.dropped.SessionEnded += d.box.count
	d.delete(s)
}

func (d *deadLetters) limits(set *command.ShardSettings) (_, _ uint64) { return d.of.limits(set) }
func (*deadLetters) active() bool                                      { return false }
func (*deadLetters) deadline() int64                                   { return 0 }
func (*deadLetters) onDeadline(*Shard, *tick)                          {}
func (*deadLetters) mayExpire(uint64) bool                             { return false }
func (*deadLetters) onExpiry(*Shard, uint64, *tick) int                { return 1 }
func (*deadLetters) afterLoad(*Shard) error                            { return nil }
func (*deadLetters) afterRestore(*Shard, *command.Restore, int64)      {}
func (*deadLetters) afterRecovery(*Shard)                              {}
func (d *deadLetters) label() string                                   { return "the dead letters of " + d.of.label() }

func (d *deadLetters) describe(s *Shard, f *Filling) {
	d.of.describe(s, f)
	f.Dead, f.DeadLetterOverflow, f.KeptOverflow = true, false, command.OverflowRefuse
}

func (*deadLetters) isAssigned(uint64) bool                   { return false }
func (d *deadLetters) longestWaiting(s *Shard) (uint64, bool) { return d.front(s, 0) }
func (d *deadLetters) dropWaiting(s *Shard, num uint64)       { d.takeOut(s, num) }

// deadNote describes a job that becomes a dead letter now. worker and detail may be empty.
func (s *Shard) deadNote(why DeadReason, worker, detail string) command.DeadLetter {
	if !s.keepsDeadLetterNotes() {
		return command.DeadLetter{Reason: uint32(why)}
	}
	worker = strings.ToValidUTF8(worker[:min(len(worker), command.MaxReasonBytes)], "")
	return command.DeadLetter{Reason: uint32(why), At: s.messageNow(), Worker: worker, Detail: detail}
}

// put adds a dead letter that never expires. Its note takes the place of the entry's subscription identifiers: the
// reason, the failures, and the rest as a record in words of four bytes.
func (d *deadLetters) put(s *Shard, msg *message, note command.DeadLetter) {
	ids := []uint32{note.Reason, note.Failures}
	if note.At != 0 {
		b := putBlob(putBlob(putUvarint(nil, uint64(note.At)), note.Worker), note.Detail)
		for b = append(b, 0, 0, 0); len(b) >= 4; b = b[4:] {
			ids = append(ids, binary.BigEndian.Uint32(b))
		}
	}
	d.add(s, msg, 0, &ids)
}

func (*deadLetters) annotate(e QueueEntry, ids []uint32) QueueEntry {
	if len(ids) >= 2 {
		e.Reason, e.Failures = DeadReason(ids[0]), ids[1]
	}
	if len(ids) > 2 {
		var r recordReader
		for _, word := range ids[2:] {
			r.b = appendU32(r.b, word)
		}
		e.DeadAt, e.Worker, e.Detail = r.int(), r.string(), r.string()
	}
	return e
}

func (d *deadLetters) appendLogical(dst []byte) []byte {
	dst = putFlag(putUvarint(dst, d.sid), d.full)
	return putUvarint(putUvarint(putUvarint(dst, d.box.next), d.box.count), d.box.bytes)
}

func (s *Shard) loadDead(k, v []byte) error {
	key, err := splitKey(k)
	if err != nil {
		return err
	}
	sh := s.findShare(key.Tenant, key.ClientID)
	if sh == nil || sh.declared == nil {
		return fmt.Errorf("record belongs to an unknown queue: %w", ErrCorrupt)
	}
	r := recordReader{b: v}
	dead := sh.addDeadLetters(s, r.uint())
	dead.full = r.flag()
	dead.box.next, dead.box.count, dead.box.bytes = r.uint(), r.uint(), r.uint()
	if err := dead.box.readTail(&r); err != nil {
		return err
	}
	return r.err("dead letters")
}
