package state

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// SplitPhase says which part a shard plays in a split.
type SplitPhase byte

// The phases of a shard. Their numbers are stored.
const (
	Serving   SplitPhase = 0
	Frozen    SplitPhase = 1 // a parent that waits for Cut or Thaw
	Staging   SplitPhase = 2 // a child that receives chunks
	Following SplitPhase = 3 // a child that applies the parent's entries
	CaughtUp  SplitPhase = 4 // a child that has applied the parent's Freeze
	Wiped     SplitPhase = 5 // a child whose attempt was aborted
)

// Child reports whether the phase is one of a child before its Cut.
func (p SplitPhase) Child() bool { return p >= Staging }

// SplitStatus describes a shard's range and its progress in a split.
type SplitStatus struct {
	Phase SplitPhase
	// Attempt is the latest attempt that the shard has heard of.
	Attempt uint64
	// Generation counts the splits in the shard's history. A child has its parent's Generation and Slots
	// from its load until its Cut.
	Generation uint32
	Slots      command.SlotRange
	// Parent is the shard that a child has loaded.
	Parent uint32
	// Chunks is the next chunk that a child expects, and Offset the next byte of the Follow stream. Followed
	// is the parent's index of the last entry that it has applied.
	Chunks, Offset, Followed uint64
	// Digest is the digest at the Freeze, in the phases Frozen and CaughtUp. It does not cover this status.
	Digest [16]byte
	// CutIndex is the index of the last Cut in the shard's own log.
	CutIndex uint64
}

// splitState is the content of the record keySplit.
type splitState struct {
	SplitStatus
	staged RecordSum // of the chunks
	tail   []byte    // the beginning of an entry whose end the next Follow brings
}

func (p *splitState) exists() bool { return p.Attempt != 0 || p.Generation != 0 }

// holdsState is false while the records in the store are not yet, or no longer, the shard's state.
func (p *splitState) holdsState() bool { return p.Phase != Staging && p.Phase != Wiped }

func (p *splitState) append(dst []byte) []byte {
	for _, v := range [...]uint64{
		1, uint64(p.Phase), p.Attempt, uint64(p.Generation), uint64(p.Slots.From), uint64(p.Slots.To), uint64(p.Parent),
		p.Chunks, p.Offset, p.Followed, p.CutIndex, p.staged.Records, p.staged.sum.lo, p.staged.sum.hi,
	} {
		dst = putUvarint(dst, v)
	}
	return putBlob(putBlob(dst, p.Digest[:]), p.tail)
}

func (p *splitState) read(v []byte) error {
	r := recordReader{b: v}
	if format := r.uint(); format != 1 {
		return errFormat(format)
	}
	p.Phase, p.Attempt, p.Generation = SplitPhase(r.uint()), r.uint(), r.u32()
	p.Slots, p.Parent = command.SlotRange{From: uint16(r.uint()), To: uint16(r.uint())}, r.u32()
	p.Chunks, p.Offset, p.Followed, p.CutIndex = r.uint(), r.uint(), r.uint(), r.uint()
	p.staged = RecordSum{Records: r.uint(), sum: sum{lo: r.uint(), hi: r.uint()}}
	copy(p.Digest[:], r.blob())
	p.tail = slices.Clone(r.blob())
	r.bad = r.bad || p.Phase > Wiped
	return r.err("split")
}

// service is a generation and a phase in one word, which readers check without mu.
type service uint64

func (v service) phase() SplitPhase  { return SplitPhase(v & 0xff) }
func (v service) generation() uint32 { return uint32(v >> 8) }

// publishService must run before mu is released after a change of the phase or the generation.
func (s *Shard) publishService() {
	s.service.Store(uint64(s.split.Generation)<<8 | uint64(s.split.Phase))
}

// Split returns the shard's range and its progress in a split.
func (s *Shard) Split() SplitStatus {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.split.SplitStatus
}

// Generation counts the splits in the shard's history. It takes no lock.
func (s *Shard) Generation() uint32 { return service(s.service.Load()).generation() }

// IsCopy reports whether the shard is a child before its Cut. It takes no lock.
func (s *Shard) IsCopy() bool { return service(s.service.Load()).phase().Child() }

// IsWiped reports whether the shard is a child whose attempt was aborted. It takes no lock.
func (s *Shard) IsWiped() bool { return service(s.service.Load()).phase() == Wiped }

// Serves returns nil if this replica serves the generation now, and otherwise ErrFrozen or ErrGeneration. It
// takes no lock.
func (s *Shard) Serves(generation uint32) error {
	switch v := service(s.service.Load()); {
	case v.phase().Child(), v.phase() == Frozen && !planted("frozen-parent-reads"):
		return ErrFrozen
	case v.generation() != generation:
		return ErrGeneration
	}
	return nil
}

// Read calls read, which may use any of the shard's queries. If it returns nil, everything that read saw
// belongs to the generation. Otherwise the caller must discard it.
//
// Two checks suffice, because a generation never returns, and a freeze that ends in a thaw changes nothing.
func (s *Shard) Read(generation uint32, read func()) error {
	if err := s.Serves(generation); err != nil {
		return err
	}
	read()
	return s.Serves(generation)
}

// paused reports whether commands are refused: by a frozen parent, and by a child unless they are those of
// its parent.
func (s *Shard) paused() bool {
	return s.split.Phase != Serving && (!s.replaying || s.split.Phase != Following)
}

// admitGeneration checks a lane's batch before its sequence number is looked at.
func (s *Shard) admitGeneration(b *command.Batch) command.ResultCode {
	switch {
	case s.paused():
		return command.Frozen
	case b.Generation != s.split.Generation:
		return command.WrongGeneration
	}
	return command.OK
}

// intercept answers the commands of a split, and those that a split prevents. It reports whether it has.
func (s *Shard) intercept(c *command.Command) (bool, error) {
	w := &s.cmd.results
	switch k := c.Kind; {
	case k == command.KindShardSplit || k == command.KindSplitChunk || k == command.KindFollow:
		code, err := s.applySplitCommand(c)
		w.Code(code)
		return true, err
	case s.split.Phase == Serving && s.split.Generation == 0:
		return false, nil
	case s.replaying && k == command.KindCheckpoint: // the child's replicas have checkpoints of their own
		w.Code(command.OK)
	case s.replaying && (k == command.KindRestore || k == command.KindRestoreChunk): // the digests will differ
		w.Code(command.Invalid)
	case s.paused() && k != command.KindCheckpoint && k != command.KindRecover:
		w.Code(command.Frozen)
	case s.refuseForeign(c):
		w.Code(command.NotOwner)
	default:
		return false, nil
	}
	return true, nil
}

func (s *Shard) applySplitCommand(c *command.Command) (command.ResultCode, error) {
	// A lane would keep the result, and the lanes are part of the state that parent and child compare.
	if s.cmd.batch.Node != "" || s.replaying && c.Kind != command.KindShardSplit {
		return command.Invalid, nil
	}
	defer s.publishService()
	switch c.Kind {
	case command.KindSplitChunk:
		var chunk command.SplitChunk
		if err := chunk.Decode(c.Payload); err != nil {
			return 0, err
		}
		return s.applySplitChunk(&chunk), nil
	case command.KindFollow:
		var follow command.Follow
		if err := follow.Decode(c.Payload); err != nil {
			return 0, err
		}
		return s.applyFollow(&follow), nil
	}
	var step command.ShardSplit
	if err := step.Decode(c.Payload); err != nil {
		return 0, err
	}
	return s.applySplitStep(&step), nil
}

func (s *Shard) applySplitStep(c *command.ShardSplit) command.ResultCode {
	if s.replaying { // of the parent's steps, only this attempt's Freeze concerns the child
		if c.Step == command.SplitFreeze && c.Attempt == s.split.Attempt && s.split.Phase == Following {
			s.split.Phase, s.split.Digest = CaughtUp, s.stateSum().bytes()
		}
		return command.OK
	}
	if c.Step == command.SplitCut {
		return s.applyCut(c)
	}
	if c.Attempt == 0 {
		return command.Invalid
	}
	switch c.Step {
	case command.SplitBegin:
		return s.emptyChild(c.Attempt, Staging)
	case command.SplitWipe:
		return s.emptyChild(c.Attempt, Wiped)
	case command.SplitLoad:
		return s.applySplitLoad(c)
	case command.SplitFreeze:
		return s.applyFreeze(c.Attempt)
	case command.SplitThaw:
		return s.applyThaw(c.Attempt)
	}
	return command.Invalid
}

func (s *Shard) applyFreeze(attempt uint64) command.ResultCode {
	p := &s.split
	switch {
	case p.Phase == Frozen && attempt == p.Attempt:
		return command.Duplicate
	case p.Phase != Serving || attempt <= p.Attempt || s.restore != nil:
		return command.Invalid
	}
	p.Phase, p.Attempt, p.Digest = Frozen, attempt, s.stateSum().bytes()
	return command.OK
}

// applyThaw ends an attempt, even one whose Freeze has not arrived yet.
func (s *Shard) applyThaw(attempt uint64) command.ResultCode {
	p := &s.split
	switch {
	case p.Phase == Serving && attempt <= p.Attempt:
		return command.Duplicate
	case p.Phase == Serving:
		p.Attempt = attempt
	case p.Phase == Frozen && attempt == p.Attempt:
		s.abortSplit()
	default:
		return command.Invalid
	}
	return command.OK
}

// abortSplit thaws a frozen parent, and wipes a child.
func (s *Shard) abortSplit() {
	switch p := &s.split; {
	case p.Phase == Frozen:
		p.Phase, p.Digest = Serving, [16]byte{}
		s.resume()
	case p.Phase.Child():
		s.wipeChild(p.Attempt, Wiped)
	}
	s.publishService()
}

// resume wakes everybody whose read may have been refused while the shard did not serve.
func (s *Shard) resume() {
	s.fx.origins = true
	for _, o := range s.owners {
		for _, ss := range o.sessions {
			if ss.box != nil && ss.box.size().Count > 0 {
				s.wake(ss)
			}
		}
	}
}

// splitEffects adjusts the effects of an entry. was is the service before it.
func (s *Shard) splitEffects(fx *Effects, was service) {
	now := service(s.service.Load())
	if now.phase().Child() {
		*fx = Effects{Index: fx.Index}
	}
	fx.Split = now != was
	fx.Cut = !now.phase().Child() && (was.phase().Child() || now.generation() != was.generation())
}
