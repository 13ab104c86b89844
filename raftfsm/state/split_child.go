package state

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxFollowed bounds the part of an entry that a child keeps between two Follow commands. It is far above the
// size of any Raft entry.
const maxFollowed = 64 << 20

// emptyChild begins an attempt (phase Staging) or ends it (phase Wiped).
func (s *Shard) emptyChild(attempt uint64, phase SplitPhase) command.ResultCode {
	p := &s.split
	switch {
	case !p.Phase.Child() && (p.exists() || !s.blank() || s.restore != nil):
		return command.NotEmpty
	case attempt < p.Attempt, attempt == p.Attempt && p.Phase == Wiped && phase == Staging:
		return command.Invalid
	case attempt == p.Attempt && (p.Phase == Wiped || phase == Staging):
		return command.Duplicate
	}
	s.wipeChild(attempt, phase)
	return command.OK
}

// wipeChild deletes everything in memory and in the store, including the lanes and the clock.
func (s *Shard) wipeChild(attempt uint64, phase SplitPhase) {
	s.forgetState()
	s.split = splitState{SplitStatus: SplitStatus{Phase: phase, Attempt: attempt}}
	s.ops.add(storeOp{key: []byte{0}, hi: []byte{0xff}})
}

// forgetState empties the memory of a child, except for its position in its own log.
func (s *Shard) forgetState() {
	own := s.meta
	s.resetRecords()
	s.applied, s.check, s.changed = own.applied, own.check, true
	s.touchedRoutes, s.fx = nil, effectsInProgress{}
}

// applySplitChunk lets the next write-back put records of the parent into the store.
func (s *Shard) applySplitChunk(c *command.SplitChunk) command.ResultCode {
	p := &s.split
	switch {
	case !p.Phase.Child() || p.Phase == Wiped || c.Attempt != p.Attempt:
		return command.Invalid
	case c.Seq < p.Chunks:
		return command.Duplicate
	case p.Phase != Staging:
		return command.Invalid
	case c.Seq > p.Chunks:
		return command.Gap
	case !s.stage(c.Pairs, copied, &p.staged):
		return command.Invalid
	}
	p.Chunks++
	return command.OK
}

// applySplitLoad turns the staged records into state, as a restart of the parent would.
func (s *Shard) applySplitLoad(c *command.ShardSplit) command.ResultCode {
	p := &s.split
	switch {
	case !p.Phase.Child() || p.Phase == Wiped || c.Attempt != p.Attempt:
		return command.Invalid
	case p.Phase != Staging:
		return command.Duplicate
	case p.staged.Records != c.Records || p.staged.Sum() != c.Sum || len(s.ops.list) > 0:
		return command.Invalid
	}
	own := s.meta
	ok := s.loadStaged(c.Meta, inSplit) && s.stateSum().bytes() == c.Digest
	s.untouchRoutes()
	followed := s.applied
	s.applied, s.check = own.applied, own.check
	if !ok {
		s.forgetState()
		return command.Invalid
	}
	p.Phase, p.Parent, p.Generation, p.Slots, p.Followed = Following, c.Parent, c.Generation, c.Slots, followed
	return command.OK
}

// applyFollow applies the parent's entries that a piece of the stream completes.
func (s *Shard) applyFollow(c *command.Follow) command.ResultCode {
	p := &s.split
	switch {
	case p.Phase != Following && p.Phase != CaughtUp || c.Attempt != p.Attempt:
		return command.Invalid
	case c.Offset > p.Offset:
		return command.Gap
	case uint64(len(c.Data)) <= p.Offset-c.Offset:
		return command.Duplicate
	case len(p.tail) > maxFollowed:
		return command.Invalid
	}
	stream := c.Data[p.Offset-c.Offset:]
	p.Offset += uint64(len(stream))
	if len(p.tail) > 0 {
		stream = append(p.tail, stream...)
	}
	for p.Phase == Following && s.fatal == nil {
		index, entry, rest, ok := command.NextFollowed(stream)
		if !ok {
			break
		}
		if index > p.Followed {
			s.fail(s.applyFollowed(index, entry))
		}
		stream = rest
	}
	p.tail = nil
	if p.Phase == Following {
		p.tail = append(p.tail, stream...) // a copy: messages point into the entries before it
	}
	return command.OK
}

// applyFollowed applies an entry of the parent, with its index and its time, and discards its results and
// effects. It reads the store under mu, which is harmless because a child has no readers.
func (s *Shard) applyFollowed(index uint64, entry []byte) error {
	e, err := command.DecodeEntry(entry)
	if err != nil {
		return fmt.Errorf("entry %d of the parent: %w", index, err)
	}
	batch, results, applied, own := s.cmd.batch, s.cmd.results, s.applied, s.matcher.index
	s.replaying = true
	if err = s.prefetch(e, s.messageTimeAfter(&e.Header)); err == nil {
		_, err = s.applyEntry(index, &e)
	}
	s.replaying = false
	s.cmd.batch, s.cmd.results, s.applied, s.matcher.index = batch, results, applied, own
	if err != nil {
		return fmt.Errorf("entry %d of the parent: %w", index, err)
	}
	s.takeEffects(index)
	s.split.Followed = index
	return nil
}

// actingID is the shard number from which message ids are derived: the parent's while a child follows it.
func (s *Shard) actingID() uint32 {
	if s.replaying {
		return s.split.Parent
	}
	return s.id
}
