package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The state database holds the machines of all groups. Keys: group (4 bytes, big endian), generation
// (4 bytes), the machine's key. A restore fills a new generation and then swaps the pointer in the
// group's meta record, which stands in generation 0.
const (
	StatePrefixLen = 8
	metaVersion    = 1
	metaLen        = 1 + 4 + 8 + 8 + 8 + 4
)

// StateDB is the state database, with a gate for the readers that outlive a group.
type StateDB struct {
	DB  *pebble.DB
	fst *FailStop
	wd  *Watchdog

	blobs   blobPolicy
	batches sync.Pool // of *pebble.Batch; Pebble's own pool drops buffers above 1 MiB

	flushing    chan struct{} // capacity 1: held during a flush; guards flushesDone
	flushesDone uint64        // the number of the last completed flush

	mu           sync.Mutex
	readers      int
	closed       bool
	drained      chan struct{}
	flushesBegun uint64
	lastFlush    time.Time // when it began
}

// NewStateDB puts the gate before an open database.
func NewStateDB(db *pebble.DB, fst *FailStop, wd *Watchdog) *StateDB {
	return &StateDB{
		DB: db, fst: fst, wd: wd, blobs: blobPolicy{fst: fst},
		flushing: make(chan struct{}, 1), drained: make(chan struct{}),
	}
}

// Enter admits a user of the database; Exit must follow if it returns nil.
func (s *StateDB) Enter() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return ErrClosed
	}
	s.readers++
	return nil
}

// Exit ends what Enter began.
func (s *StateDB) Exit() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers--
	if s.closed && s.readers == 0 {
		close(s.drained)
	}
}

// Shut waits for the users to leave; none enters any more.
func (s *StateDB) Shut() {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return
	}
	s.closed = true
	wait := s.readers > 0
	s.mu.Unlock()
	if wait {
		<-s.drained
	}
}

// StateMeta is the record that says which generation of a group counts.
type StateMeta struct {
	Generation uint32
	// Index is the group's applied index when the record was written: whatever is flushed with
	// the record contains the entries up to it.
	Index uint64
	// Machine is the machine's own applied index at that time.
	Machine uint64
	// Streamed is the machine's applied index in an installed snapshot, which may be ahead of the
	// log.
	Streamed uint64
}

func (m StateMeta) encode(group uint32) []byte {
	b := make([]byte, 0, metaLen)
	b = append(b, metaVersion)
	b = binary.BigEndian.AppendUint32(b, m.Generation)
	b = binary.BigEndian.AppendUint64(b, m.Index)
	b = binary.BigEndian.AppendUint64(b, m.Machine)
	b = binary.BigEndian.AppendUint64(b, m.Streamed)
	return binary.LittleEndian.AppendUint32(b, metaCRC(group, b))
}

// DecodeStateMeta reads a group's meta record.
func DecodeStateMeta(group uint32, b []byte) (StateMeta, error) {
	if len(b) != metaLen || binary.LittleEndian.Uint32(b[metaLen-4:]) != metaCRC(group, b[:metaLen-4]) {
		return StateMeta{}, fmt.Errorf("%w: state record of group %d", ErrCorrupt, group)
	}
	if b[0] != metaVersion {
		return StateMeta{}, fmt.Errorf("%w: state of group %d has format %d", ErrIdentity, group, b[0])
	}
	return StateMeta{
		Generation: binary.BigEndian.Uint32(b[1:]), Index: binary.BigEndian.Uint64(b[5:]),
		Machine: binary.BigEndian.Uint64(b[13:]), Streamed: binary.BigEndian.Uint64(b[21:]),
	}, nil
}

func metaCRC(group uint32, b []byte) uint32 {
	return crc32.Update(crc32.Checksum(binary.BigEndian.AppendUint32(nil, group), Castagnoli), Castagnoli, b)
}

// LoadMeta reads a group's meta record and deletes what other generations left behind.
func (s *StateDB) LoadMeta(group uint32) (meta StateMeta, found bool, err error) {
	v, closer, err := s.DB.Get(MetaKey(group))
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		meta, err = StateMeta{Generation: 1}, nil
	case err != nil:
		return meta, false, fmt.Errorf("read state record of group %d: %w", group, err)
	default:
		meta, err = DecodeStateMeta(group, v)
		if err = errors.Join(err, closer.Close()); err != nil {
			return meta, false, err
		}
		found = true
	}
	b := s.DB.NewBatch()
	lo, hi := statePrefix(group, 1), statePrefix(group, meta.Generation)
	if meta.Generation > 1 {
		err = b.DeleteRange(lo, hi, nil)
	}
	err = errors.Join(err, b.DeleteRange(statePrefix(group, meta.Generation+1), groupEnd(group), nil))
	return meta, found, errors.Join(err, b.Commit(pebble.NoSync))
}

// SaveMeta writes the meta record behind what was written before; Flush makes both durable.
func (s *StateDB) SaveMeta(group uint32, meta StateMeta) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Exit()
	if err := s.DB.Set(MetaKey(group), meta.encode(group), pebble.NoSync); err != nil {
		return fmt.Errorf("write state record of group %d: %w", group, err)
	}
	if s.fst.IsDead() {
		return s.fst.refusal()
	}
	return nil
}

// Drop deletes everything of a group.
func (s *StateDB) Drop(group uint32) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Exit()
	return s.DB.DeleteRange(binary.BigEndian.AppendUint32(nil, group), groupEnd(group), pebble.NoSync)
}

// DropGeneration deletes one generation of a group.
func (s *StateDB) DropGeneration(group, generation uint32) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Exit()
	return s.DB.DeleteRange(statePrefix(group, generation), statePrefix(group, generation+1), pebble.NoSync)
}

// Machine returns the view of one generation.
func (s *StateDB) Machine(group, generation uint32) *MachineStore {
	return &MachineStore{s: s, Group: group, prefix: statePrefix(group, generation)}
}

// MetaKey is the key of a group's meta record in the state database.
func MetaKey(group uint32) []byte { return append(statePrefix(group, 0), 'm') }

func statePrefix(group, generation uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, group), generation)
}

func groupEnd(group uint32) []byte { return binary.BigEndian.AppendUint32(nil, group+1) }

// MachineStore is a machine's Store: one generation of one group.
type MachineStore struct {
	s      *StateDB
	Group  uint32
	prefix []byte
}

var _ state.Store = (*MachineStore)(nil)

// Get implements Store.
func (t *MachineStore) Get(key []byte) ([]byte, error) {
	if err := t.s.Enter(); err != nil {
		return nil, err
	}
	defer t.s.Exit()
	v, closer, err := t.s.DB.Get(t.Key(key))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, state.ErrNotFound
	}
	if err != nil {
		return nil, t.broken("read", err)
	}
	v = append(make([]byte, 0, len(v)), v...)
	if err := closer.Close(); err != nil { // only Close reports that a blob file could not be read
		return nil, t.broken("read", err)
	}
	return v, nil
}

// Iterate implements Store.
func (t *MachineStore) Iterate(lower, upper []byte, fn func(k, v []byte) bool) error {
	if err := t.s.Enter(); err != nil {
		return err
	}
	defer t.s.Exit()
	hi := t.Upper()
	if upper != nil {
		hi = t.Key(upper)
	}
	it, err := t.s.DB.NewIter(&pebble.IterOptions{LowerBound: t.Key(lower), UpperBound: hi})
	if err != nil {
		return t.broken("iterate", err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return t.broken("iterate", errors.Join(err, it.Close()))
		}
		if !fn(it.Key()[StatePrefixLen:], v) {
			return it.Close()
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return t.broken("iterate", err)
	}
	return nil
}

// NewBatch implements Store.
func (t *MachineStore) NewBatch() state.Batch {
	b, ok := t.s.batches.Get().(*pebble.Batch)
	if !ok {
		b = t.s.DB.NewBatch(pebble.WithMaxRetainedSizeBytes(stateMemTable / 2))
	}
	return &stateBatch{t: t, b: b}
}

// Key is the key in the database of a machine's key.
func (t *MachineStore) Key(k []byte) []byte {
	return append(append(make([]byte, 0, StatePrefixLen+len(k)), t.prefix...), k...)
}

// Upper is the end of the generation.
func (t *MachineStore) Upper() []byte {
	g := binary.BigEndian.Uint32(t.prefix[4:])
	return statePrefix(t.Group, g+1)
}

// broken ends the node: state that cannot be read is state that would be missing.
func (t *MachineStore) broken(what string, err error) error {
	err = fmt.Errorf("%s state of group %d: %w", what, t.Group, err)
	t.s.fst.Fail(err)
	return err
}

// stateBatch is a Batch of a stateStore. An error of a single operation surfaces in Commit.
type stateBatch struct {
	t   *MachineStore
	b   *pebble.Batch
	err error
}

func (b *stateBatch) Set(k, v []byte) {
	op := b.b.SetDeferred(StatePrefixLen+len(k), len(v))
	copy(op.Key, b.t.prefix)
	copy(op.Key[StatePrefixLen:], k)
	copy(op.Value, v)
	b.note(op.Finish())
}

func (b *stateBatch) Delete(k []byte) {
	op := b.b.DeleteDeferred(StatePrefixLen + len(k))
	copy(op.Key, b.t.prefix)
	copy(op.Key[StatePrefixLen:], k)
	b.note(op.Finish())
}

func (b *stateBatch) DeleteRange(lo, hi []byte) {
	end := b.t.Upper()
	if hi != nil {
		end = b.t.Key(hi)
	}
	b.note(b.b.DeleteRange(b.t.Key(lo), end, nil))
}

func (b *stateBatch) note(err error) {
	if b.err == nil {
		b.err = err
	}
}

func (b *stateBatch) Len() int { return b.b.Len() }

// Commit applies the batch. It is durable with the next flush.
func (b *stateBatch) Commit() error {
	if err := b.t.s.Enter(); err != nil {
		return err
	}
	defer b.t.s.Exit()
	if b.t.s.fst.IsDead() {
		return b.t.s.fst.refusal()
	}
	err := b.err
	if err == nil {
		c := b.t.s.wd.Begin(stateWrite, b.t.Group, b.t.s.wd.stateFactor())
		err = b.b.Commit(pebble.NoSync)
		b.t.s.wd.end(c)
	}
	if err == nil && b.t.s.fst.IsDead() {
		err = b.t.s.fst.refusal()
	}
	if err != nil {
		return b.t.broken("write", err)
	}
	b.b.Reset()
	b.t.s.batches.Put(b.b)
	return nil
}
