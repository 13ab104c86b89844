package state

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// receipt is the record of a device command.
type receipt struct {
	command.Receipt
	key     string // see receiptKey
	content uint64 // a hash of the topic, the payload and the properties
	seq     uint64 // of its entry in the session queue, or 0
	hashed  uint64 // the hash that the digest contains, or 0
	pos     int    // in receiptStore.ended
	slot    uint16 // of the client ID
	// rolledBack means that the command was pending in a restore or a recovery.
	rolledBack bool
}

// receiptStore has the receipts of a shard. tenant.commands lists the pending ones by session.
type receiptStore struct {
	all       *ordered[*receipt]
	ended     indexedHeap[*receipt, byEnd]
	footprint int
}

func newReceiptStore() receiptStore { return receiptStore{all: newOrdered(compareReceipts)} }

func compareReceipts(a, b *receipt) int { return strings.Compare(a.key, b.key) }

type byEnd struct{}

func (byEnd) position(r *receipt) *int { return &r.pos }
func (byEnd) less(a, b *receipt) bool {
	return a.EndedAt < b.EndedAt || a.EndedAt == b.EndedAt && a.key < b.key
}

func receiptKey(client command.SessionKey, id string) string {
	return client.Tenant + "\x00" + client.ClientID + "\x00" + id
}

func (r *receipt) names() (client command.SessionKey, id string) {
	client.Tenant, id, _ = strings.Cut(r.key, "\x00")
	client.ClientID, id, _ = strings.Cut(id, "\x00")
	return client, id
}

func (r *receipt) size() int { return commandFootprint + len(r.key) + len(r.Topic) }

// from visits the receipts whose keys have a prefix, beginning at prefix+start, until fn returns false.
func (rs *receiptStore) from(prefix, start string, fn func(*receipt) bool) {
	first := prefix + start
	rs.all.ascend(func(r *receipt) int { return strings.Compare(r.key, first) }, func(r *receipt) bool {
		return strings.HasPrefix(r.key, prefix) && fn(r)
	})
}

// find returns a receipt, or nil.
func (rs *receiptStore) find(key string) (found *receipt) {
	rs.from(key, "", func(r *receipt) bool {
		if r.key == key {
			found = r
		}
		return false
	})
	return found
}

func (s *Shard) newReceipt(c *command.DeviceCommand) *receipt {
	r := &receipt{key: receiptKey(c.Key, c.ID), slot: slotOf(c.Key.Tenant, c.Key.ClientID)}
	r.State, r.CreatedAt = command.Pending, s.messageNow()
	return r
}

// addReceipt enters a receipt into the indexes and totals. ss has its entry, or is nil.
func (s *Shard) addReceipt(r *receipt, ss *session) {
	client, _ := r.names()
	t := s.makeTenant(client.Tenant)
	s.commands.all.insert(r)
	s.countReceipt(t, r, 1)
	if ss == nil {
		return
	}
	if t.commands == nil {
		t.commands = map[*session][]*receipt{}
	}
	list := t.commands[ss]
	at, _ := slices.BinarySearchFunc(list, r, func(a, b *receipt) int { return cmp.Compare(a.seq, b.seq) })
	t.commands[ss] = slices.Insert(list, at, r)
}

func (s *Shard) countReceipt(t *tenant, r *receipt, n int) {
	t.receipts += n
	t.inboxBytes += uint64(n * r.size())
	s.commands.footprint += n * r.size()
}

// unlistCommand removes a receipt from pendingCommands. ss may be nil.
func (ss *session) unlistCommand(r *receipt) {
	if ss == nil {
		return
	}
	if rest := slices.DeleteFunc(ss.pendingCommands(), func(p *receipt) bool { return p == r }); len(rest) > 0 {
		ss.tenant.commands[ss] = rest
	} else {
		delete(ss.tenant.commands, ss)
	}
}

// storeReceipt follows each change of a receipt.
func (s *Shard) storeReceipt(r *receipt) {
	record := r.append(make([]byte, 0, 48+len(r.Topic)+len(r.Reason)))
	s.hashReceipt(r, record)
	s.ops.add(storeOp{key: s.keyOfReceipt(r), value: record})
}

func (s *Shard) hashReceipt(r *receipt, record []byte) {
	if r.hashed != 0 {
		s.sum.sub(r.hashed)
	}
	r.hashed = fold(stringHash(keyCommand, r.key), recordHash(keyCommand, record)) | 1
	s.sum.add(r.hashed)
}

// forgetReceipt deletes a receipt, which may be nil. The entry of a pending one stays in its queue.
func (s *Shard) forgetReceipt(r *receipt) {
	if r != nil {
		s.commands.all.remove(r)
		s.commands.ended.update(r, false)
		s.uncountReceipt(r)
		s.ops.delete(s.keyOfReceipt(r))
	}
}

func (s *Shard) uncountReceipt(r *receipt) {
	client, _ := r.names()
	s.sum.sub(r.hashed)
	if s.countReceipt(s.tenantOf(client.Tenant), r, -1); r.State == command.Pending {
		s.find(client).unlistCommand(r)
	}
}

// forgetReceiptsOf deletes some of a tenant's receipts, and reports whether it has no more.
func (s *Shard) forgetReceiptsOf(t *tenant) bool {
	var some []*receipt
	s.commands.from(t.name+"\x00", "", func(r *receipt) bool {
		some = append(some, r)
		return len(some) < droppedAtOnce
	})
	for _, r := range some {
		s.forgetReceipt(r)
	}
	return t.receipts == 0
}

// dropForeignReceipts drops what the other half of a split keeps. It precedes the drop of the sessions.
func (s *Shard) dropForeignReceipts() {
	foreign := func(r *receipt) bool { return !s.ownsSlot(r.slot) }
	moved := s.commands.all.extract(foreign)
	if len(moved) == 0 {
		return
	}
	s.commands.ended.removeAll(foreign)
	for _, r := range moved {
		s.uncountReceipt(r)
	}
	s.ops.add(storeOp{key: []byte{keyCommand}, hi: keyOfSlot(nil, s.split.Slots.From)})
	s.ops.add(storeOp{key: keyOfSlot(nil, s.split.Slots.To), hi: []byte{keyCommand + 1}})
}

func keyOfSlot(dst []byte, slot uint16) []byte {
	return binary.BigEndian.AppendUint16(append(dst, keyCommand), slot)
}

func (s *Shard) keyOfReceipt(r *receipt) []byte {
	return append(keyOfSlot(s.ops.keySpace(3+len(r.key)), r.slot), r.key...)
}

func (r *receipt) append(dst []byte) []byte {
	for _, v := range [...]uint64{uint64(r.State), uint64(r.Code), uint64(r.CreatedAt), uint64(r.ExpiresAt), uint64(r.EndedAt), r.content, r.seq} {
		dst = putUvarint(dst, v)
	}
	return putBlob(putBlob(putFlag(dst, r.rolledBack), r.Reason), r.Topic)
}

func (s *Shard) loadReceipt(k, v []byte) error {
	if len(k) < 3 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	r, rd := &receipt{key: string(k[3:]), slot: binary.BigEndian.Uint16(k[1:])}, recordReader{b: v}
	r.State, r.Code = command.ReceiptState(rd.uint()), byte(rd.uint())
	r.CreatedAt, r.ExpiresAt, r.EndedAt, r.content, r.seq = rd.int(), rd.int(), rd.int(), rd.uint(), rd.uint()
	r.rolledBack, r.Reason, r.Topic = rd.flag(), rd.string(), rd.string()
	var ss *session
	switch client, _ := r.names(); r.State {
	case command.Pending:
		if ss = s.find(client); ss == nil || ss.box == nil {
			return fmt.Errorf("record belongs to an unknown session: %w", ErrCorrupt)
		}
	case command.Delivered, command.Undelivered, command.Unconfirmed:
		s.commands.ended.update(r, true)
	default:
		return fmt.Errorf("state %d: %w", r.State, ErrCorrupt)
	}
	s.addReceipt(r, ss)
	s.hashReceipt(r, v)
	return rd.err("receipt")
}

// NamedReceipt is a receipt with the ID of its command.
type NamedReceipt struct {
	ID string
	command.Receipt
}

// Receipts returns up to limit receipts of a client in the order of their IDs, beginning at the ID from.
func (s *Shard) Receipts(client command.SessionKey, from string, limit int) (list []NamedReceipt) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	prefix := receiptKey(client, "")
	s.commands.from(prefix, from, func(r *receipt) bool {
		list = append(list, NamedReceipt{r.key[len(prefix):], r.Receipt})
		return len(list) < limit
	})
	return list
}
