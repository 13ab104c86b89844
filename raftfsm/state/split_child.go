package state

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/fragment"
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
	}
	for b := c.Pairs; len(b) > 0; {
		k, _, rest, ok := cutPair(b)
		if !ok || !copied(fragment.RecordKey(k)) {
			return command.Invalid
		}
		b = rest
	}
	for b := c.Pairs; len(b) > 0; {
		k, v, rest, _ := cutPair(b)
		p.staged.Add(k, v)
		s.ops.add(storeOp{key: k, value: v})
		b = rest
	}
	p.Chunks++
	return command.OK
}

// prefetchChild writes the chunks back before an entry that loads them. Replicas write back at different
// times, but must all find the same records.
func (s *Shard) prefetchChild(e command.Entry) error {
	for s.split.Phase == Staging {
		ok, err := e.Next(&s.cmd.batch)
		if err != nil || !ok {
			return err
		}
		var c command.Command
		for it := s.cmd.batch.Commands(); ; {
			if ok, err = it.Next(&c); err != nil {
				return err
			} else if !ok {
				break
			}
			var step command.ShardSplit
			if c.Kind == command.KindShardSplit && step.Decode(c.Payload) == nil && step.Step == command.SplitLoad {
				return s.storeStaged()
			}
		}
	}
	return nil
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
	err := s.readCopied(c)
	followed := s.applied
	s.applied, s.check = own.applied, own.check
	if err != nil {
		if !errors.Is(err, ErrCorrupt) && !errors.Is(err, command.ErrMalformed) {
			s.fatal = err // the disk has failed, so the other replicas may decide otherwise
		}
		s.forgetState()
		return command.Invalid
	}
	p.Phase, p.Parent, p.Generation, p.Slots, p.Followed = Following, c.Parent, c.Generation, c.Slots, followed
	return command.OK
}

func (s *Shard) readCopied(c *command.ShardSplit) error {
	if err := s.meta.read(c.Meta); err != nil {
		return err
	}
	for _, step := range s.loadSteps() {
		if err := eachOf(s.store, step.kind, step.read); err != nil {
			return fmt.Errorf("load %s: %w", step.what, err)
		}
	}
	if err := s.loaded(); err != nil {
		return err
	}
	if s.stateSum().bytes() != c.Digest {
		return fmt.Errorf("digest: %w", ErrCorrupt)
	}
	return nil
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
			s.fatal = s.applyFollowed(index, entry)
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
	clock := max(s.clock, e.Time)
	if err = s.prefetch(e, clock); err == nil {
		_, err = s.applyEntry(index, clock, &e)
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
