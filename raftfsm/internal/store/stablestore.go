package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

const (
	BoltFile        = "raft.db"
	BoltLockTimeout = time.Second

	KeyTerm     = "CurrentTerm"
	KeyVoteTerm = "LastVoteTerm"
	KeyVoteCand = "LastVoteCand"
	KeyMark     = "flotilla.mark"
	KeyOwner    = "flotilla.owner"
)

// errKeyNotFound has the text by which raft tells a missing key from a broken store.
var errKeyNotFound = errors.New("not found")

// OpenBolt opens the bbolt file of a group. The free list is not written: it is rebuilt at the start
// and would only cost bytes at each commit. fsync stays on.
func OpenBolt(dir string, _ uint32) (StableLog, error) {
	path := filepath.Join(dir, BoltFile)
	if err := CheckBolt(path); err != nil {
		return nil, err
	}
	info, err := os.Stat(path)
	fresh := errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0
	s, err := raftboltdb.New(raftboltdb.Options{
		Path: path,
		BoltOptions: &bbolt.Options{
			Timeout: BoltLockTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType,
		},
		MsgpackUseNewTimeFormat: false,
	})
	if fresh && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)) {
		_ = os.Remove(path) // the next start would take a partly written file for a damaged one
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", BoltFile, err)
	}
	return s, nil
}

// StableLog holds the votes and the term of one group, and the whole log of a control group. Set and
// StoreLogs return when the data is durable. A missing key is an error whose text is "not found".
type StableLog interface {
	raft.StableStore
	raft.LogStore
	Close() error
}

// Votes is the raft.StableStore of one group: a StableLog, with a CRC behind each value, the
// watchdog and fail-stop around it, and the guard against votes of an empty replica (guard G6).
type Votes struct {
	Group uint32
	Inner StableLog
	Stop  *FailStop
	Watch *Watchdog
	Dead  func() bool
	// MayVote says whether this replica has anything that its vote could stand for.
	MayVote func() bool
	// Marks returns the floor below which neither log nor snapshot may ever end again.
	Marks func() uint64
	Tail  *Tail // nil: none
	// Log is synced before each write, so that no term, vote or mark on disk is newer than the log. nil: none.
	Log *Log
	// Observe is told how long a write took.
	Observe func(time.Duration)

	mu   sync.Mutex
	mark uint64 // persisted
}

var _ raft.StableStore = (*Votes)(nil)

var errEmptyVote = errors.New("an empty replica does not vote")

// Set implements raft.StableStore. A vote that is not durable is an error, and none is given. Of the term
// there is none to return, because raft panics on it: the node is dead by then, and nothing of the new term
// leaves it.
func (s *Votes) Set(key, val []byte) error {
	k := string(key)
	if (k == KeyVoteTerm || k == KeyVoteCand) && !s.MayVote() {
		return errEmptyVote
	}
	if err := s.Put(key, val); k != KeyTerm {
		return err
	}
	return nil
}

// Put makes a value durable, with its checksum.
func (s *Votes) Put(key, val []byte) (err error) {
	if s.Dead() {
		return s.Stop.refusal()
	}
	if s.Log != nil {
		if err := s.Log.Sync(); err != nil {
			return err
		}
	}
	v := append(append(make([]byte, 0, len(val)+4), val...), 0, 0, 0, 0)
	binary.LittleEndian.PutUint32(v[len(val):], stableCRC(s.Group, key, val))
	c := s.Watch.Begin("stable store write", s.Group, 1)
	err = CatchPanic(func() error { return s.Inner.Set(key, v) })
	s.Observe(s.Watch.end(c))
	if err == nil {
		err = s.noteTail(string(key), val)
	}
	if err != nil {
		err = fmt.Errorf("write %s of group %d: %w", key, s.Group, err)
		s.Stop.Fail(err)
	}
	return err
}

// noteTail bounds what was just written. Marks are not in the tail, and they alone are written beside raft's
// main goroutine: they must not touch it.
func (s *Votes) noteTail(key string, val []byte) error {
	if s.Tail == nil || key != KeyTerm && key != KeyVoteTerm && key != KeyVoteCand {
		return nil
	}
	return s.Tail.raise(func(r *TailRecord) {
		switch key {
		case KeyTerm:
			r.Term = binary.BigEndian.Uint64(val)
		case KeyVoteTerm:
			r.VoteTerm, r.VoteSum = binary.BigEndian.Uint64(val), 0
		case KeyVoteCand:
			r.VoteSum = VoteSum(val)
		}
	})
}

// VoteSum is the checksum by which a tail remembers who got a vote.
func VoteSum(candidate []byte) uint32 { return max(1, crc32.Checksum(candidate, Castagnoli)) }

// Get implements raft.StableStore.
func (s *Votes) Get(key []byte) ([]byte, error) {
	val, err := s.Read(key)
	if err != nil && !IsNotFound(err) && !s.Dead() {
		s.Stop.Fail(err)
	}
	return val, err
}

// Read reads a value and verifies its checksum.
func (s *Votes) Read(key []byte) ([]byte, error) {
	var v []byte
	c := s.Watch.Begin("stable store read", s.Group, 1)
	err := CatchPanic(func() (err error) { v, err = s.Inner.Get(key); return err })
	s.Watch.end(c)
	if IsNotFound(err) {
		return nil, errKeyNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read %s of group %d: %w", key, s.Group, err)
	}
	n := len(v) - 4
	if n < 0 || binary.LittleEndian.Uint32(v[n:]) != stableCRC(s.Group, key, v[:n]) {
		return nil, fmt.Errorf("%w: %s of group %d", ErrCorrupt, key, s.Group)
	}
	return v[:n:n], nil
}

// SetUint64 implements raft.StableStore. A new term first raises the mark: it is what a later start
// holds the log against before this replica takes part in elections.
func (s *Votes) SetUint64(key []byte, val uint64) error {
	if string(key) == KeyTerm && val > 0 {
		_ = s.RaiseMark() // a failure has ended the node, and the term is refused as well
	}
	return s.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 implements raft.StableStore.
func (s *Votes) GetUint64(key []byte) (uint64, error) {
	v, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%w: %s of group %d", ErrCorrupt, key, s.Group)
	}
	return binary.BigEndian.Uint64(v), nil
}

// RaiseMark persists the current floor of log and snapshot.
func (s *Votes) RaiseMark() error { return s.SetMark(s.Marks()) }

// SetMark persists a floor of log and snapshot.
func (s *Votes) SetMark(index uint64) error {
	s.mu.Lock()
	known := s.mark
	s.mu.Unlock()
	if index <= known {
		return nil
	}
	if err := s.Put([]byte(KeyMark), binary.BigEndian.AppendUint64(nil, index)); err != nil {
		return err
	}
	s.mu.Lock()
	s.mark = max(s.mark, index)
	s.mu.Unlock()
	return nil
}

// VoteFacts is what the stable store knows at a start.
type VoteFacts struct {
	Term, VoteTerm uint64
	HasVote        bool
	VoteSum        uint32
	Mark           uint64
}

// Load reads and cross-checks everything that the store holds; owner is written into a new one.
func (s *Votes) Load(owner string) (VoteFacts, error) {
	var f VoteFacts
	term, termErr := s.LoadUint(KeyTerm)
	vote, voteErr := s.LoadUint(KeyVoteTerm)
	mark, markErr := s.LoadUint(KeyMark)
	cand, candErr := s.Read([]byte(KeyVoteCand))
	who, whoErr := s.Read([]byte(KeyOwner))
	for _, err := range []error{termErr, voteErr, markErr, candErr, whoErr} {
		if err != nil && !IsNotFound(err) {
			return f, err
		}
	}
	f = VoteFacts{Term: term, VoteTerm: vote, HasVote: voteErr == nil, Mark: mark}
	if candErr == nil {
		f.VoteSum = VoteSum(cand)
	}
	s.mark = mark
	switch {
	case whoErr != nil && (termErr == nil || voteErr == nil || markErr == nil || candErr == nil):
		return f, fmt.Errorf("%w: group %d has votes without an owner", ErrIdentity, s.Group)
	case whoErr == nil && string(who) != owner:
		return f, fmt.Errorf("%w: votes of group %d belong to node %q", ErrIdentity, s.Group, who)
	case whoErr == nil && termErr != nil && (voteErr == nil || candErr == nil || markErr == nil):
		return f, fmt.Errorf("%w: group %d has votes without a term", ErrIdentity, s.Group)
	case candErr == nil && voteErr != nil:
		return f, fmt.Errorf("%w: group %d has a vote without its term", ErrIdentity, s.Group)
	case vote > term:
		return f, fmt.Errorf("%w: group %d voted in term %d, which is after its current term %d", ErrIdentity, s.Group, vote, term)
	}
	if whoErr != nil {
		if err := s.Put([]byte(KeyOwner), []byte(owner)); err != nil {
			return f, err
		}
	}
	return f, nil
}

// LoadUint reads a number and verifies its checksum.
func (s *Votes) LoadUint(key string) (uint64, error) {
	v, err := s.Read([]byte(key))
	if err != nil {
		return 0, err
	}
	if len(v) != 8 {
		return 0, fmt.Errorf("%w: %s of group %d", ErrCorrupt, key, s.Group)
	}
	return binary.BigEndian.Uint64(v), nil
}

// IsNotFound tells whether a StableLog has no such key.
func IsNotFound(err error) bool { return err != nil && err.Error() == errKeyNotFound.Error() }

// CatchPanic turns a panic of a store into an error: bbolt panics on damaged pages.
func CatchPanic(fn func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: store panicked: %v", ErrCorrupt, r)
		}
	}()
	return fn()
}

func stableCRC(group uint32, key, val []byte) uint32 {
	crc := crc32.Checksum(binary.BigEndian.AppendUint32(nil, group), Castagnoli)
	return crc32.Update(crc32.Update(crc, Castagnoli, key), Castagnoli, val)
}

// ControlLog keeps a control group's log in its StableLog. A CRC travels behind the extensions.
type ControlLog struct {
	Group uint32
	Store StableLog
}

func (b *ControlLog) append(logs []*raft.Log, reset bool) error {
	return CatchPanic(func() error {
		if reset {
			first, err := b.Store.FirstIndex()
			if err != nil {
				return err
			}
			if err := b.Store.DeleteRange(first, logs[0].Index-1); err != nil {
				return err
			}
		}
		sealed := make([]*raft.Log, len(logs))
		for i, log := range logs {
			c := *log
			c.Extensions = binary.LittleEndian.AppendUint32(append([]byte(nil), log.Extensions...), b.crc(log))
			sealed[i] = &c
		}
		return b.Store.StoreLogs(sealed)
	})
}

// Get implements Backend.
func (b *ControlLog) Get(index uint64, log *raft.Log) error {
	if err := CatchPanic(func() error { return b.Store.GetLog(index, log) }); err != nil {
		return err
	}
	n := len(log.Extensions) - 4
	if n < 0 || log.Index != index {
		return fmt.Errorf("%w: entry %d of group %d", ErrCorrupt, index, b.Group)
	}
	sum := binary.LittleEndian.Uint32(log.Extensions[n:])
	log.Extensions = log.Extensions[:n:n]
	if n == 0 {
		log.Extensions = nil
	}
	if sum != b.crc(log) {
		return fmt.Errorf("%w: checksum mismatch in entry %d of group %d", ErrCorrupt, index, b.Group)
	}
	return nil
}

func (b *ControlLog) crc(log *raft.Log) uint32 {
	key := make([]byte, LogKeyLen)
	PutLogKey(key, b.Group, log.Index)
	head := binary.LittleEndian.AppendUint64(nil, log.Term)
	head = binary.LittleEndian.AppendUint64(head, uint64(unixNano(log.AppendedAt)))
	head = append(head, byte(log.Type))
	head = binary.LittleEndian.AppendUint32(head, uint32(len(log.Extensions)))
	crc := crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, head)
	return crc32.Update(crc32.Update(crc, Castagnoli, log.Extensions), Castagnoli, log.Data)
}

func (b *ControlLog) deleteRange(lo, hi uint64, _ bool) error {
	return CatchPanic(func() error { return b.Store.DeleteRange(lo, hi) })
}

func (b *ControlLog) scan(fn func(log *raft.Log, size int) error) error {
	first, err := b.Store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := b.Store.LastIndex()
	if err != nil {
		return err
	}
	for i := first; i != 0 && i <= last; i++ {
		var log raft.Log
		if err := b.Get(i, &log); err != nil {
			return fmt.Errorf("log of group %d, entry %d: %w", b.Group, i, err)
		}
		if err := fn(&log, EntrySize(&log)); err != nil {
			return err
		}
	}
	return nil
}
