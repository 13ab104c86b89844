package raftfsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// fsm adapts a Machine to raft.FSM. Its methods run on raft's FSM goroutine; those of fsmSnapshot do not.
type fsm struct {
	g    *Group
	term uint64 // of the last applied entry
}

var (
	_ raft.BatchingFSM = (*fsm)(nil)
	_ raft.FSMSnapshot = (*fsmSnapshot)(nil)
)

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. It returns no results to raft's futures: callers get theirs from
// the proposal table, by the key in the entry's extensions. An entry without data is a barrier. The applied
// index is taken from the entries.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	g := f.g
	none := make([]any, len(logs))
	start := time.Now()
	var writing time.Duration
	for _, l := range logs {
		if g.isDead() {
			return none
		}
		l, err := g.log.Whole(l)
		if err != nil {
			g.h.fst.Fail(err)
			return none
		}
		var results any
		var applied []byte
		switch {
		case l.Type == raft.LogConfiguration:
			g.members.committed(l.Index, raft.DecodeConfiguration(l.Data))
		case len(l.Data) > 0 && (l.Index > g.cfg.Machine.Applied() || planted("replay-applied-again")):
			if results, err = g.cfg.Machine.Apply(l.Index, l.Term, l.Data); err != nil {
				g.h.fst.Fail(fmt.Errorf("apply entry %d of group %d: %w", l.Index, g.cfg.ID, err))
				return none
			}
			applied = l.Data
		}
		g.applied.set(l.Index)
		g.peers.applied(l.Index, applied)
		g.addReplayDebt(l.Data)
		if seq, ok := g.proposals.ownSeq(l.Extensions); ok && !g.isDead() {
			g.proposals.applied(seq, results, l.Index, l.Term)
		}
		if l.Term > f.term && g.cfg.OnTerm != nil {
			g.cfg.OnTerm()
		}
		f.term = l.Term
		writing += f.writeBack()
	}
	g.batchApplied(len(logs), time.Since(start)-writing)
	f.boundReplay()
	if g.cfg.WantsCheckpoint != nil && g.cfg.WantsCheckpoint() {
		g.checkpointWanted.Store(true)
	}
	g.metrics.applyTime.Add(int64(time.Since(start)))
	g.peers.announce()
	select {
	case g.grown <- struct{}{}:
	default:
	}
	return none
}

// boundReplay requests a snapshot or a checkpoint from the compact goroutine, to bound the replay after a restart.
func (f *fsm) boundReplay() {
	g := f.g
	switch {
	case g.replay.entries >= g.cfg.ReplayEntries:
		g.replay.entries = 0
		g.clearReplayDebt()
		g.snapshotDue.Store(true)
	case g.needsCheckpoint():
		g.clearReplayDebt()
		g.checkpointDue.Store(true)
	}
}

// writeBack writes dirty state to the state database before it grows large, and returns how long that took. It
// runs after each entry, because a batch of entries can hold many times WriteBackBytes.
func (f *fsm) writeBack() time.Duration {
	g := f.g
	dirty := g.cfg.Machine.DirtyBytes()
	if dirty < g.writeBackBytes() {
		return 0
	}
	start := time.Now()
	// A batch is a copy of the dirty state, and an outage fires the wills of all shards at once.
	if dirty >= max(2*g.writeBackBytes(), defaultWriteBack/2) && !g.cfg.Control {
		g.h.writingMuch <- struct{}{}
		defer func() { <-g.h.writingMuch }()
	}
	if err := g.cfg.Machine.WriteBack(); err != nil {
		g.h.fst.Fail(fmt.Errorf("write back group %d: %w", g.cfg.ID, err))
	}
	return time.Since(start)
}

// Snapshot implements raft.FSM. It writes the state machine back to the state database. Persist flushes that
// concurrently with later applies, so a snapshot's state may be newer than its index; replay skips the
// entries that the state machine has already applied.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	g := f.g
	if planted("snapshot-without-tail") {
		// injected bug: the dirty state is not written back
	} else if err := g.cfg.Machine.WriteBack(); err != nil {
		g.h.fst.Fail(fmt.Errorf("write back group %d: %w", g.cfg.ID, err))
		return nil, err
	}
	meta := g.stateMeta()
	meta.Index, meta.Machine = g.applied.get(), g.cfg.Machine.Applied()
	if err := g.saveMeta(meta); err != nil {
		return nil, err
	}
	return &fsmSnapshot{g: g, index: meta.Index}, nil
}

// Restore implements raft.FSM. It loads the snapshot that was just received into a new generation. An error
// stops the process, because raft would continue with the old state (guard G5).
func (f *fsm) Restore(src io.ReadCloser) error {
	g := f.g
	m := g.snaps.Taken()
	if m == nil {
		return errors.New("no snapshot was received")
	}
	start := time.Now()
	divergent := g.snaps.Diverges(m)
	if err := f.restore(src, m); err != nil {
		if g.isDead() {
			return err
		}
		err = fmt.Errorf("restore snapshot %d of group %d: %w", m.Index, g.cfg.ID, err)
		g.h.fst.Fail(err)
		return err
	}
	g.metrics.restore.Observe(time.Since(start).Seconds())
	g.lg.Info("snapshot restored", event("raft.snapshot_restored"), index(m.Index), term(m.Term))
	if divergent {
		g.h.fst.Fail(fmt.Errorf("%w: entry %d of group %d", ErrDivergent, m.Index, g.cfg.ID))
	}
	return nil
}

// restore fills and flushes a new generation before it switches to it, so a crash at any point leaves either
// the old or the new state intact. The snapshot marker is written last.
func (f *fsm) restore(src io.Reader, m *store.Marker) error {
	g := f.g
	meta := g.stateMeta()
	old := meta.Generation
	meta.Generation++
	if err := g.h.state.DropGeneration(g.cfg.ID, meta.Generation); err != nil {
		return err
	}
	st := g.h.state.Machine(g.cfg.ID, meta.Generation)
	if err := fillStore(src, st); err != nil {
		return err
	}
	if g.isDead() {
		return ErrClosed
	}
	if planted("restore-into-a-copy") {
		// injected bug: the state machine keeps its old state
	} else if err := g.cfg.Machine.Load(st); err != nil {
		return fmt.Errorf("load state machine: %w", err)
	}
	meta.Machine = g.cfg.Machine.Applied()
	meta.Index, meta.Streamed = max(m.Index, meta.Machine), meta.Machine
	if err := g.saveMeta(meta); err != nil {
		return err
	}
	if err := g.h.state.Flush(); err != nil {
		return err
	}
	if err := g.snaps.Commit(m); err != nil {
		return err
	}
	g.members.committed(m.ConfIndex, m.Conf)
	g.applied.set(meta.Index)
	return errors.Join(g.snaps.Finish(), g.h.state.DropGeneration(g.cfg.ID, old))
}

func fillStore(src io.Reader, st Store) error {
	b := st.NewBatch()
	_, err := store.ReadStream(src, func(k, v []byte) error {
		b.Set(k, v)
		if b.Len() < store.WriteBatchBytes {
			return nil
		}
		err := b.Commit()
		b = st.NewBatch()
		return err
	})
	if err != nil {
		return err
	}
	return b.Commit()
}

// fsmSnapshot is a snapshot whose state is already in the state database and only needs to be flushed.
type fsmSnapshot struct {
	g     *Group
	index uint64
}

// Persist implements raft.FSMSnapshot.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	k, ok := sink.(*store.Sink)
	if !ok {
		return fmt.Errorf("snapshot sink is a %T", sink)
	}
	if k.Marker.Index > s.index {
		err := fmt.Errorf("snapshot %d of group %d is ahead of the applied entry %d", k.Marker.Index, s.g.cfg.ID, s.index)
		s.g.h.fst.Fail(err)
		return err
	}
	if planted("log-cut-before-flush") {
		k.Local = true
		return nil
	}
	if err := s.g.h.state.FlushPaced(s.g.flushInterval(), s.g.ending); err != nil {
		return err
	}
	k.Local = true
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}

// extensionLen is the size of the key that a proposal carries in its entry: the nonce of the proposing
// group's run, and the proposal's sequence number.
const extensionLen = 16

func putExtension(nonce, seq uint64) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, extensionLen), nonce)
	return binary.BigEndian.AppendUint64(b, seq)
}
