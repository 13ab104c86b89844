package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Payloads that are too large for one command lie in the store in parts, under a number of their own. In
// memory there is only a body for each: who uploads it, or how many records hold it. Everything else in the
// machine handles a message whose encoding names the body, so an inbox entry, a retained or an originated
// message of 50 MiB is as small as any other.

// body is a payload in parts.
type body struct {
	id    uint64
	size  uint64
	sum   uint64 // of all bytes, in order
	parts uint32
	// refs counts inbox entries, retained, inbound and originated messages that have it, wherever they lie,
	// and the command that is being applied. It is bookkeeping of the store: what an ended session held is
	// let go when its inbox is swept.
	refs int64
	// held is refs > 0, for readers. A write-back changes refs without mu.
	held atomic.Bool
	// upload is set until a message takes it. A shared upload stays set until it is dropped.
	upload uploadKey
	dirty  bool // its record is out of date
	gone   bool
}

// uploadKey names an upload: node, incarnation and number.
type uploadKey struct {
	node                string
	incarnation, number uint64
}

// partKey names a part that no write-back has written yet.
type partKey struct {
	id   uint64
	part uint32
}

// bodies are all payloads in parts of a shard.
type bodies struct {
	byID    map[uint64]*body
	uploads map[uploadKey]*body // logical state: what lanes have brought and no message has taken
	fresh   map[partKey][]byte  // parts that are not in the store yet; they alias the log, and WriteBack bounds them
	dirty   []*body
	taken   []*body // by the command that is being applied
	gone    []*body // let go by the write-back that is being built
}

func newBodies() bodies {
	return bodies{byID: make(map[uint64]*body), uploads: make(map[uploadKey]*body), fresh: make(map[partKey][]byte)}
}

func keyOfPart(id uint64, part uint32) []byte { return appendU32(keyU64(nil, keyPart, id), part) }

// applyPart adds a part to an upload.
func (s *Shard) applyPart(c *command.Part) command.ResultCode {
	from := &s.cmd.batch.BatchHeader
	key := uploadKey{from.Node, from.Incarnation, c.Upload}
	if key.node == "" || key.number == 0 {
		return command.Invalid
	}
	b := s.msgs.bodies.uploads[key]
	if c.Drop {
		if b != nil {
			s.msgs.dropUpload(b)
		}
		return command.OK
	}
	if len(c.Data) == 0 || len(c.Data) > command.PartSize {
		return command.Invalid
	}
	if b == nil {
		if c.Index != 0 {
			return command.Invalid
		}
		key.node = strings.Clone(key.node)
		s.lastSID++ // numbers that replicas agree on, and that never come again
		b = &body{id: s.lastSID, upload: key}
		s.msgs.bodies.byID[b.id], s.msgs.bodies.uploads[key] = b, b
	}
	if c.Index != b.parts || b.size%command.PartSize != 0 { // only the last part is shorter
		return command.Invalid
	}
	b.add(c.Data)
	s.msgs.touchBody(b)
	s.msgs.bodies.fresh[partKey{b.id, c.Index}] = c.Data
	s.ops.add(storeOp{key: keyOfPart(b.id, c.Index), value: c.Data})
	return command.OK
}

// add counts a part in.
func (b *body) add(data []byte) {
	b.size += uint64(len(data))
	b.sum = fold(b.sum, xxhash.Sum64(data))
	b.parts++
}

// embody gives a message the payload that was uploaded for it. raw is its encoding, own what the shard keeps
// instead. ok is false if there is no such payload.
func (s *Shard) embody(m *command.Message, raw []byte) (own []byte, b *body, ok bool) {
	if m.Body.Size == 0 {
		return raw, nil, true
	}
	from := &s.cmd.batch.BatchHeader
	key := uploadKey{from.Node, from.Incarnation, m.Body.Upload}
	b = s.msgs.bodies.uploads[key]
	if b == nil || b.size != m.Body.Size || len(m.Payload) > 0 {
		return nil, nil, false
	}
	delete(s.msgs.bodies.uploads, key)
	b.upload = uploadKey{}
	return s.msgs.takeBody(m, b), b, true
}

// takeBody holds a payload until the end of the command, and returns the encoding of a message that names it.
func (ms *messageStore) takeBody(m *command.Message, b *body) []byte {
	ms.holdBody(b)
	ms.bodies.taken = append(ms.bodies.taken, b)
	m.Body = command.Body{Size: b.size, ID: b.id, Sum: b.sum}
	return m.Append(make([]byte, 0, m.Size()))
}

// embodyShared is embody for a retained message that names a shared upload. It looks only at retained messages
// and uploads, which replicas agree on. byID differs between them: it has the payloads of ended sessions until
// their inboxes are swept.
func (s *Shard) embodyShared(tenant string, m *command.Message) (own []byte, b *body, ok bool) {
	fits := func(b *body) bool {
		return b != nil && b.size == m.Body.Size && b.sum == m.Body.Sum && len(m.Payload) == 0
	}
	if t := s.tenantOf(tenant); t != nil {
		if r := t.findRetained(string(m.Topic)); r != nil && fits(r.large) && r.large.id == m.Body.ID {
			return s.msgs.takeBody(m, r.large), r.large, true
		}
	}
	for key, u := range s.msgs.bodies.uploads {
		if key.number == m.Body.Upload && fits(u) && (b == nil || u.id < b.id) { // the oldest, in any map order
			b = u
		}
	}
	if b == nil {
		return nil, nil, false
	}
	return s.msgs.takeBody(m, b), b, true
}

// UploadHeld reports whether a record on this replica has the payload of a shared upload.
func (s *Shard) UploadHeld(node string, incarnation, number uint64) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	b := s.msgs.bodies.uploads[uploadKey{node, incarnation, number}]
	return b != nil && b.held.Load()
}

// unused reports whether neither a record nor an upload has the payload.
func (b *body) unused() bool { return b.refs <= 0 && b.upload.number == 0 }

// endTaking ends a command: a payload that nothing of it holds is dropped.
func (ms *messageStore) endTaking() {
	for _, b := range ms.bodies.taken {
		ms.letBody(b)
	}
	clear(ms.bodies.taken)
	ms.bodies.taken = ms.bodies.taken[:0]
}

// holdBody notes that one more record has a payload. nil is that of a message that has its own.
func (ms *messageStore) holdBody(b *body) {
	if b != nil {
		b.refs++
		ms.touchBody(b)
	}
}

// letBody notes that one less does, and drops it after the last.
func (ms *messageStore) letBody(b *body) {
	if b == nil {
		return
	}
	b.refs--
	ms.touchBody(b)
	if b.unused() {
		ms.dropBody(b)
	}
}

// letBodyOf is letBody for an inbox entry.
func (ms *messageStore) letBodyOf(c *entryInfo) {
	if c.large != 0 {
		ms.letBody(ms.bodies.byID[c.large])
	}
}

func (ms *messageStore) touchBody(b *body) {
	b.held.Store(b.refs > 0)
	if !b.dirty {
		b.dirty = true
		ms.bodies.dirty = append(ms.bodies.dirty, b)
	}
}

func (ms *messageStore) dropBody(b *body) {
	b.gone = true
	ms.deleted.Add(b.size)
	delete(ms.bodies.byID, b.id)
	for i := range b.parts {
		delete(ms.bodies.fresh, partKey{b.id, i})
	}
	ms.ops.delete(keyU64(nil, keyBody, b.id))
	ms.ops.add(storeOp{key: keyU64(nil, keyPart, b.id), hi: keyU64(nil, keyPart, b.id+1)})
}

// dropUpload ends an upload. The payload of a shared upload stays while records have it.
func (ms *messageStore) dropUpload(b *body) {
	delete(ms.bodies.uploads, b.upload)
	b.upload = uploadKey{}
	if b.unused() {
		ms.dropBody(b)
	} else {
		ms.touchBody(b)
	}
}

// endUploads drops what a node's processes up to an incarnation have uploaded and can name no more.
func (ms *messageStore) endUploads(node string, incarnation uint64) {
	for key, b := range ms.bodies.uploads {
		if key.node == node && key.incarnation <= incarnation {
			ms.dropUpload(b)
		}
	}
}

// dropUploads drops what no message has taken.
func (ms *messageStore) dropUploads() {
	for _, b := range ms.bodies.uploads {
		ms.dropUpload(b)
	}
}

// bodyOf is the payload of a message that comes from the store, nil if it has its own.
func (ms *messageStore) bodyOf(raw []byte) *body {
	m, err := command.DecodeMessage(raw)
	if err != nil || m.Body.Size == 0 {
		return nil
	}
	return ms.bodies.byID[m.Body.ID]
}

// size is what a message counts for: its encoding, and the payload that is not in it.
func (m *message) size() uint64 {
	if m.large == nil {
		return uint64(len(m.body))
	}
	return uint64(len(m.body)) + m.large.size
}

// append writes the record.
func (b *body) append(dst []byte) []byte {
	dst = putUvarint(putUvarint(putUvarint(dst, b.size), b.sum), uint64(b.parts))
	dst = putBlob(putUvarint(dst, uint64(b.refs)), b.upload.node)
	return putUvarint(putUvarint(dst, b.upload.incarnation), b.upload.number)
}

func (s *Shard) loadBody(k, v []byte) error {
	if len(k) != 9 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	r := recordReader{b: v}
	b := &body{id: beUint64(k[1:]), size: r.uint(), sum: r.uint(), parts: r.u32(), refs: r.int()}
	b.upload = uploadKey{node: r.string(), incarnation: r.uint(), number: r.uint()}
	b.held.Store(b.refs > 0)
	s.msgs.bodies.byID[b.id] = b
	if b.upload.number != 0 {
		s.msgs.bodies.uploads[b.upload] = b
	}
	return r.err("body")
}

// uploadsSum is the part of the digest that no message covers yet.
func (ms *messageStore) uploadsSum() (total sum) {
	var buf []byte
	for key, b := range ms.bodies.uploads {
		buf = putUvarint(putUvarint(putBlob(buf[:0], key.node), key.incarnation), key.number)
		buf = putUvarint(putUvarint(putUvarint(buf, b.id), b.size), b.sum)
		total.add(recordHash(keyBody, buf))
	}
	return total
}

// letSwept is letBody for what a write-back finds in the inbox of an ended session.
func (w *writer) letSwept(id uint64) {
	b := w.s.msgs.bodies.byID[id]
	if b == nil {
		return
	}
	b.refs--
	w.s.msgs.touchBody(b)
	if b.unused() && !b.gone {
		b.gone = true
		w.s.deleted.Add(b.size)
		w.s.msgs.bodies.gone = append(w.s.msgs.bodies.gone, b)
		w.b.Delete(keyU64(nil, keyBody, id))
		w.b.DeleteRange(keyU64(nil, keyPart, id), keyU64(nil, keyPart, id+1))
	}
}

// bodies writes the records that changed.
func (w *writer) bodies() {
	for _, b := range w.s.msgs.bodies.dirty {
		b.dirty = false
		if !b.gone {
			w.set(keyU64(w.key[:0], keyBody, b.id), b.append(w.val[:0]))
		}
	}
}

// cleanBodies takes note that all parts are in the store. It needs mu.
func (ms *messageStore) cleanBodies() {
	for _, b := range ms.bodies.gone {
		delete(ms.bodies.byID, b.id)
	}
	clear(ms.bodies.fresh)
	clear(ms.bodies.dirty)
	ms.bodies.dirty, ms.bodies.gone = ms.bodies.dirty[:0], nil
}

// BodyPart reads a part of a payload: command.PartSize bytes of it, or what is left. ErrNotFound: no message
// has it any more, or this replica has not applied the one that does.
func (s *Shard) BodyPart(id uint64, part uint32) ([]byte, error) {
	for range fetchAttempts {
		s.mu.RLock()
		data, ok := s.msgs.bodies.fresh[partKey{id, part}]
		store, loads, writeBacks := s.store, s.loads, s.writeBacks
		s.mu.RUnlock()
		if ok {
			return slices.Clone(data), nil // it is part of an entry of the log
		}
		if store == nil {
			return nil, ErrNotLoaded
		}
		data, err := store.Get(keyOfPart(id, part))
		if err == nil {
			return data, nil
		}
		if !errors.Is(err, ErrNotFound) {
			return nil, fmt.Errorf("read part %d of payload %d: %w", part, id, err)
		}
		s.mu.RLock()
		moved := loads != s.loads || writeBacks != s.writeBacks
		s.mu.RUnlock()
		if !moved {
			return nil, err
		}
	}
	return nil, ErrReloaded
}
