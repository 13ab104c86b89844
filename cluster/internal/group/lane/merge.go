package lane

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// mergeInFlight is the maximum number of entries that a leader has in flight for a shard. While one is in
	// flight, batches wait until it commits or the delay from pace.go expires, and are then proposed as one
	// entry.
	mergeInFlight = 16
	// mergeFullInFlight is the number of entries in flight below which BatchBytes of batches are proposed
	// immediately.
	mergeFullInFlight = 2
	// mergeMaxBytes limits the batches that wait on a leader. Above it the leader rejects batches, and their
	// lanes resend them. Lanes fill up long before that, so publishers are already blocked.
	mergeMaxBytes = 64 << 20
)

// proposer is the part of a group that a merger uses.
type proposer interface {
	Propose(entry []byte, done func(results any, index uint64, err error))
	IsLeader() bool
}

// waitingBatch is a batch that has reached the leader and has not been proposed yet.
type waitingBatch struct {
	Bytes []byte
	count int // of its commands, see countCommands
	done  func(command.BatchResult, uint64, error)
}

// Merger combines the batches that wait on a shard leader into Raft entries. It keeps their arrival order,
// and therefore the order of each lane.
type Merger struct {
	node     string
	Group    proposer
	clock    func() int64 // unix ms, stamped into entries
	entryMax int
	Capacity func() int    // of Queue in bytes; the default is mergeMaxBytes
	wake     chan struct{} // capacity 1
	// Congested has the effect of Lane.SetCongested on entries. It is set before Run, and may be nil.
	Congested func() bool
	// Stamp returns two more fields of each command.Header. It is set before Run, and may be nil.
	Stamp func() (messageTime int64, nodeClocks string)
	// Distance is the same as Lane.Distance. It is set before Run.
	Distance  func() time.Duration
	completed atomic.Uint64 // see Progress

	mu        sync.Mutex
	Queue     []waitingBatch
	bytes     int // in Queue
	commands  int // in Queue and in flight
	inFlight  int // entries
	sentBytes int // in flight
	pace      pacer
	growth    growth
	arrivals  arrivals
	due       time.Time // until when all of Queue may wait for further batches
	nextID    uint64
	closed    bool
}

// NewMerger returns a merger for a leader. clock returns the timestamp for entries in Unix milliseconds, and
// entryMax limits the total size of the batches in one entry.
func NewMerger(node string, g proposer, clock func() int64, entryMax int) *Merger {
	// Proposal IDs must not repeat after a restart, or an old entry would complete a new proposal.
	return &Merger{
		node: node, Group: g, clock: clock, entryMax: entryMax, nextID: uint64(clock()) << 20, wake: make(chan struct{}, 1),
		Capacity: func() int { return mergeMaxBytes },
	}
}

// Submit queues one batch and takes ownership of it. It calls done exactly once, even if the merger is
// closed.
func (m *Merger) Submit(batch []byte, done func(command.BatchResult, uint64, error)) {
	m.SubmitWithin(batch, 0, done)
}

// SubmitWithin is Submit for a batch that joins the next entry, and gets its own only after wait.
func (m *Merger) SubmitWithin(batch []byte, wait time.Duration, done func(command.BatchResult, uint64, error)) {
	if !m.Group.IsLeader() {
		done(command.BatchResult{}, 0, raftfsm.ErrNotLeader)
		return
	}
	count, onlySessions := countCommands(batch)
	m.mu.Lock()
	if m.closed || m.bytes > m.Capacity() {
		m.mu.Unlock()
		done(command.BatchResult{}, 0, raftfsm.ErrBusy)
		return
	}
	m.Queue = append(m.Queue, waitingBatch{Bytes: batch, count: count, done: done})
	m.commands += count
	m.bytes += len(batch)
	if onlySessions {
		wait = max(wait, m.pace.sessionWait(time.Now()))
	}
	var due time.Time
	if wait > 0 && m.bytes < BatchBytes {
		due = time.Now().Add(wait)
	}
	earliest := len(m.Queue) == 1 || !due.After(m.due)
	if earliest {
		m.due = due
	}
	m.mu.Unlock()
	if earliest {
		m.kick()
	}
}

func (m *Merger) kick() {
	select {
	case m.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Run proposes entries until ctx is done, and then fails the waiting batches.
func (m *Merger) Run(ctx context.Context) {
	due := time.NewTimer(time.Hour)
	defer due.Stop()
	for {
		proposed, wait := m.proposeNext()
		if proposed {
			continue
		}
		if wait > 0 {
			due.Reset(wait)
		} else {
			due.Stop()
		}
		select {
		case <-ctx.Done():
			m.close()
			return
		case <-m.wake:
		case <-due.C:
		}
	}
}

func (m *Merger) close() {
	m.mu.Lock()
	m.closed = true
	queue := m.Queue
	m.Queue, m.bytes = nil, 0
	m.mu.Unlock()
	for _, w := range queue {
		w.done(command.BatchResult{}, 0, raftfsm.ErrClosed)
	}
}

// waitLocked returns the time until the next entry is due. It returns false if no batch waits, or if the
// batches wait for a commit.
func (m *Merger) waitLocked(now time.Time) (wait time.Duration, timed bool) {
	switch {
	case len(m.Queue) == 0 || m.inFlight >= mergeInFlight:
		return 0, false
	case now.Before(m.due):
		return m.due.Sub(now), true
	case m.inFlight == 0 || m.inFlight < mergeFullInFlight && m.bytes >= BatchBytes:
		return 0, true
	case m.growth > 0 && m.bytes >= BatchBytes && m.sentBytes < heavyBytes+int(m.growth):
		if m.bytes >= m.entryMax {
			return 0, true
		}
		return m.pace.pauseLeft(now, m.commands, heavyBytes-1) // small entries would use up mergeInFlight
	case m.Congested != nil && m.Congested():
		return 0, false
	}
	return m.pace.pauseLeft(now, m.commands, m.bytes+m.sentBytes)
}

// proposeNext merges waiting batches into one entry and proposes it, if that is due. Otherwise it returns the
// time until it is due, or 0 if a batch or a commit must come first.
func (m *Merger) proposeNext() (proposed bool, wait time.Duration) {
	now := time.Now()
	m.mu.Lock()
	if wait, timed := m.waitLocked(now); !timed || wait > 0 {
		m.mu.Unlock()
		return false, wait
	}
	n, size, commands := 0, 0, 0
	for n < len(m.Queue) && (n == 0 || size+len(m.Queue[n].Bytes) <= m.entryMax) {
		size += len(m.Queue[n].Bytes)
		commands += m.Queue[n].count
		n++
	}
	taken := make([]waitingBatch, n)
	copy(taken, m.Queue)
	m.Queue = append(m.Queue[:0:0], m.Queue[n:]...)
	m.bytes -= size
	m.inFlight++
	m.sentBytes += size
	m.pace.sentAt = now
	m.nextID++
	id := m.nextID
	m.mu.Unlock()

	batches := make([][]byte, n)
	for i, w := range taken {
		batches[i] = w.Bytes
	}
	h := command.Header{Time: m.clock(), Leader: m.node, Proposal: id}
	if m.Stamp != nil {
		h.MessageTime, h.NodeClocks = m.Stamp()
	}
	entry := command.BuildEntry(make([]byte, 0, command.EntrySize(&h, n, size)), &h, batches...)
	m.Group.Propose(entry, func(results any, index uint64, err error) {
		if err == nil {
			m.completed.Add(1)
		}
		m.mu.Lock()
		m.inFlight--
		m.pace.replied(time.Since(now))
		m.growth.replied(m.Distance, time.Since(now), size, m.bytes+m.sentBytes, maxMergeGrowth)
		m.sentBytes -= size
		m.commands -= commands
		waiting := len(m.Queue) > 0
		m.mu.Unlock()
		if waiting {
			m.kick()
		}
		completeBatches(taken, results, index, err)
	})
	return true, 0
}

// completeBatches passes each batch of an entry its result.
func completeBatches(taken []waitingBatch, results any, index uint64, err error) {
	rs, _ := results.([]command.BatchResult)
	for i, w := range taken {
		switch {
		case err != nil:
			w.done(command.BatchResult{}, 0, err)
		case i >= len(rs):
			// The entry was applied earlier, and a replay produces no results.
			w.done(command.BatchResult{}, 0, raftfsm.ErrUnknownOutcome)
		default:
			w.done(rs[i], index, nil)
		}
	}
}
