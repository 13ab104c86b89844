package state

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// maxDamage is how many faults a check names.
const maxDamage = 20

// CheckStored reads every record of a store that holds a shard, and says what does not fit together: messages
// against the hashes under which they were stored, inboxes against what their sessions say of them. Load
// takes the word of both, and digests are made of them, so replicas agree although one has lost a message.
// index is that of the stored state. An error means that a record cannot be read at all.
func CheckStored(id uint32, st Store) (index uint64, damage []string, err error) {
	s := NewShard(id, Options{})
	if err := s.Load(st); err != nil {
		return 0, nil, err
	}
	c := &storedCheck{s: s, messages: map[uint64]storedMessage{}}
	for _, step := range []func() error{c.readMessages, c.checkInboxes, c.checkLogs, c.checkRetained, c.checkBodies, c.checkJobs} {
		if err := step(); err != nil {
			return s.applied, c.damage, err
		}
	}
	return s.applied, c.damage, nil
}

// storedMessage is what a P record says.
type storedMessage struct{ hash, size uint64 }

type storedCheck struct {
	s        *Shard
	messages map[uint64]storedMessage
	damage   []string
}

func (c *storedCheck) fault(format string, args ...any) {
	if len(c.damage) < maxDamage {
		c.damage = append(c.damage, fmt.Sprintf(format, args...))
	}
}

func (c *storedCheck) readMessages() error {
	return eachOf(c.s.store, keyMessage, func(k, v []byte) error {
		if len(k) != 9 {
			return fmt.Errorf("message key of %d bytes: %w", len(k), ErrCorrupt)
		}
		r := recordReader{b: v}
		expiresAt := r.int()
		body := r.rest()
		m := message{body: body, large: c.s.msgs.bodyOf(body)}
		c.messages[binary.BigEndian.Uint64(k[1:])] = storedMessage{messageHash(body, expiresAt), m.size()}
		return r.err("message")
	})
}

// checkInboxes recomputes what sessions and shares say of their inboxes.
func (c *storedCheck) checkInboxes() error {
	for _, q := range c.s.queues.bySID() {
		b := q.box
		if b == nil {
			continue
		}
		have, err := c.s.queues.recount(q, func(e entryInfo) {
			if e.shared != 0 {
				if m, ok := c.messages[e.shared]; !ok || m.hash != e.msgHash || m.size != e.size {
					c.fault("message %d of %s is missing or corrupt", e.seq, q.kind.label())
				}
			}
		})
		if err != nil {
			return fmt.Errorf("inbox of %s: %w", q.kind.label(), err)
		}
		if have.sum != b.sum || have.count != b.count || have.bytes != b.bytes || have.received != b.received || have.weak != b.weak {
			c.fault("the session queue of %s does not match its record: found %d messages (%d bytes), expected %d (%d bytes), or the content differs",
				q.kind.label(), have.count, have.bytes, b.count, b.bytes)
		}
	}
	return nil
}

// checkLogs checks the messages of the broadcast logs. Load has checked their entries.
func (c *storedCheck) checkLogs() (failed error) {
	for _, id := range slices.Sorted(maps.Keys(c.s.logs.byID)) {
		l := c.s.logs.byID[id]
		for pos, e := range l.Scan(0, l.Next(), func(err error) { failed = err }) {
			if (e.Message != 0 || l.Held(pos, e)) && c.messages[e.Message] != (storedMessage{e.Hash, e.Bytes}) {
				c.fault("message %d of the broadcast log of %s is missing or corrupt", pos, l.subs[0].filter)
			}
		}
	}
	return failed
}

func (c *storedCheck) checkRetained() error {
	for _, name := range slices.Sorted(maps.Keys(c.s.tenants)) {
		t := c.s.tenants[name]
		for _, chunk := range t.retained.chunks {
			for _, r := range chunk {
				if m, ok := c.messages[r.id]; !ok || m.hash != r.msgHash || m.size != r.size {
					c.fault("the retained message of %s is missing or corrupt", r.topic)
				}
			}
		}
	}
	return nil
}

// checkJobs checks the shelves, and the lines of the jobs that wait for their key.
func (c *storedCheck) checkJobs() error {
	for sh := range c.s.shares.all {
		if k := sh.keyOrder(); k != nil {
			for _, head := range slices.Sorted(maps.Keys(k.byHead)) {
				c.checkLine(sh, k.byHead[head])
			}
		}
		if sh.declared == nil || sh.declared.shelf == nil {
			continue
		}
		var lines []*keyLine
		have, err := sh.declared.shelf.scan(c.s.store, func(kind byte, v []byte) {
			if r := (recordReader{b: v}); kind == shelfLine {
				lines = append(lines, r.keyLine())
			}
		})
		if err != nil {
			return fmt.Errorf("waiting retries of %s: %w", sh.label(), err)
		}
		if have != sh.declared.shelf.sum {
			c.fault("the waiting retries of %s do not match its record", sh.label())
			continue
		}
		for _, l := range lines {
			c.checkLine(sh, l)
		}
	}
	return c.s.fatal
}

// checkLine follows the links of a line.
func (c *storedCheck) checkLine(sh *share, l *keyLine) {
	for num, left := l.first, l.count; left > 0; left-- {
		link := c.s.readLink(sh.sid, num)
		if c.s.fatal != nil {
			return
		}
		if link.hash != l.hash || left == 1 && num != l.last {
			c.fault("job %d of %s is not in the line of its key", num, sh.label())
			return
		}
		num = link.next
	}
}

// checkBodies reads all payloads that lie in parts.
func (c *storedCheck) checkBodies() error {
	for _, id := range slices.Sorted(maps.Keys(c.s.msgs.bodies.byID)) {
		b := c.s.msgs.bodies.byID[id]
		have := body{}
		err := c.s.store.Iterate(keyU64(nil, keyPart, id), keyU64(nil, keyPart, id+1), func(_, v []byte) bool {
			have.add(v)
			return true
		})
		if err != nil {
			return fmt.Errorf("payload %d: %w", id, err)
		}
		if have.size != b.size || have.sum != b.sum || have.parts != b.parts {
			c.fault("payload %d does not match its record: found %d bytes in %d parts, expected %d in %d, or the content differs", id, have.size, have.parts, b.size, b.parts)
		}
	}
	return nil
}
