package command

// SplitPhase says whether a split is decided, and how.
type SplitPhase uint32

// The phases of a split.
const (
	SplitCopying   SplitPhase = 1 // undecided: the child is not in the slot map
	SplitCommitted SplitPhase = 2 // the child is in the slot map, and both halves must cut
	SplitAborted   SplitPhase = 3 // the parent must thaw, and the child is wiped
)

// Split is one attempt to split a shard.
type Split struct {
	// Attempt grows with every attempt. It is at least the proposer's time in unix ms, so it also grows across
	// a recovery of the control group.
	Attempt       uint64
	Parent, Child uint32
	// The parent keeps the slots from From up to Boundary, and the child gets those from Boundary up to To.
	// Upper bounds are exclusive.
	From, Boundary, To uint16
	// Generation is that of both halves after the split: one more than the parent's before it.
	Generation uint32
	Phase      SplitPhase
	// Reason tells operators why the attempt was aborted.
	Reason string
}

// ShardRange is the place of a shard in the slot map, and its origin.
type ShardRange struct {
	Shard uint32
	// The shard owns the slots from From up to, but excluding, To.
	From, To uint16
	// Generation counts the splits in the shard's history.
	Generation uint32
	// Parent is the shard from which this one was split, or 0 if it was created at bootstrap.
	Parent uint32
}

// PlanSplit begins an attempt. Results: OK; Duplicate (this attempt was planned before); Full (another split
// or a restore is in progress); Invalid (it does not fit the slot map).
type PlanSplit struct {
	Split Split
	// Replicas bootstrap the child's Raft group. They are ignored if an aborted attempt has left that group.
	Replicas []NodeID
}

// CommitSplit puts the child into the slot map. Results: OK; Duplicate (it was committed before); Invalid (the
// attempt was aborted, or is not the one in progress).
type CommitSplit struct{ Attempt uint64 }

// AbortSplit gives an attempt up. Results: OK; Duplicate (it was aborted before); Invalid (the attempt was
// committed, or is not the one in progress).
type AbortSplit struct {
	Attempt uint64
	Reason  string
}

// EndSplit forgets a decided attempt, so that the next one can begin. Results: OK; Invalid (the attempt is
// undecided, or is not the one in progress).
type EndSplit struct{ Attempt uint64 }

// AdoptShards replaces the slot map and ends any split. Offline recovery uses it when the shards have come
// further than the surviving control group. Ranges lists shards 1 to n in order, at least as many as the cluster
// has, and covers every slot once. Results: OK, Invalid.
type AdoptShards struct{ Ranges []ShardRange }

// Append adds the record: 1 attempt, 2 parent, 3 child, 4 from, 5 boundary, 6 to, 7 generation, 8 phase,
// 9 reason. Stores share it.
func (s *Split) Append(dst []byte) []byte {
	dst = putUint(dst, 1, s.Attempt)
	dst = putUint(dst, 2, uint64(s.Parent))
	dst = putUint(dst, 3, uint64(s.Child))
	dst = putUint(dst, 4, uint64(s.From))
	dst = putUint(dst, 5, uint64(s.Boundary))
	dst = putUint(dst, 6, uint64(s.To))
	dst = putUint(dst, 7, uint64(s.Generation))
	dst = putUint(dst, 8, uint64(s.Phase))
	return putString(dst, 9, s.Reason)
}

// Decode reads what Append wrote. It aliases b.
func (s *Split) Decode(b []byte) error {
	*s = Split{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			s.Attempt = f.uint()
		case 2:
			s.Parent = f.u32()
		case 3:
			s.Child = f.u32()
		case 4:
			s.From = uint16(f.max(1<<16 - 1))
		case 5:
			s.Boundary = uint16(f.max(1<<16 - 1))
		case 6:
			s.To = uint16(f.max(1<<16 - 1))
		case 7:
			s.Generation = f.u32()
		case 8:
			s.Phase = SplitPhase(f.u32())
		case 9:
			s.Reason = f.string()
		}
	}
	return f.err("split")
}

// AppendPlanSplit adds the command. Fields: 1 split, 2 replica (repeated).
func AppendPlanSplit(dst []byte, c *PlanSplit) []byte {
	dst, mark := begin(dst, KindPlanSplit)
	dst, m := openField(dst, 1)
	dst = closeAt(c.Split.Append(dst), m)
	return closeAt(putStrings(dst, 2, c.Replicas), mark)
}

// Decode reads the payload of a plan-split command. It aliases b.
func (c *PlanSplit) Decode(b []byte) error {
	*c = PlanSplit{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			if err := c.Split.Decode(f.bytes()); err != nil {
				return err
			}
		case 2:
			c.Replicas = append(c.Replicas, f.string())
		}
	}
	return f.err("plan-split")
}

// appendVerdict adds a command about one attempt. Fields: 1 attempt, 2 reason.
func appendVerdict(dst []byte, kind Kind, attempt uint64, reason string) []byte {
	dst, mark := begin(dst, kind)
	return closeAt(putString(putUint(dst, 1, attempt), 2, reason), mark)
}

func decodeVerdict(b []byte, what string) (attempt uint64, reason string, err error) {
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			attempt = f.uint()
		case 2:
			reason = f.string()
		}
	}
	return attempt, reason, f.err(what)
}

// AppendCommitSplit adds the command. Field: 1 attempt.
func AppendCommitSplit(dst []byte, c *CommitSplit) []byte {
	return appendVerdict(dst, KindCommitSplit, c.Attempt, "")
}

// Decode reads the payload of a commit-split command.
func (c *CommitSplit) Decode(b []byte) (err error) {
	c.Attempt, _, err = decodeVerdict(b, "commit-split")
	return err
}

// AppendAbortSplit adds the command. Fields: 1 attempt, 2 reason.
func AppendAbortSplit(dst []byte, c *AbortSplit) []byte {
	return appendVerdict(dst, KindAbortSplit, c.Attempt, c.Reason)
}

// Decode reads the payload of an abort-split command. It aliases b.
func (c *AbortSplit) Decode(b []byte) (err error) {
	c.Attempt, c.Reason, err = decodeVerdict(b, "abort-split")
	return err
}

// AppendEndSplit adds the command. Field: 1 attempt.
func AppendEndSplit(dst []byte, c *EndSplit) []byte {
	return appendVerdict(dst, KindEndSplit, c.Attempt, "")
}

// Decode reads the payload of an end-split command.
func (c *EndSplit) Decode(b []byte) (err error) {
	c.Attempt, _, err = decodeVerdict(b, "end-split")
	return err
}

// AppendAdoptShards adds the command. Field: 1 range (repeated) {1 shard, 2 from, 3 to, 4 generation, 5 parent}.
func AppendAdoptShards(dst []byte, c *AdoptShards) []byte {
	dst, mark := begin(dst, KindAdoptShards)
	for _, r := range c.Ranges {
		var m int
		dst, m = openField(dst, 1)
		dst = putUint(putUint(putUint(dst, 1, uint64(r.Shard)), 2, uint64(r.From)), 3, uint64(r.To))
		dst = closeAt(putUint(putUint(dst, 4, uint64(r.Generation)), 5, uint64(r.Parent)), m)
	}
	return closeAt(dst, mark)
}

// Decode reads the payload of an adopt-shards command.
func (c *AdoptShards) Decode(b []byte) error {
	*c = AdoptShards{}
	f := fields{b: b}
	for f.next() {
		if f.num == 1 {
			c.Ranges = append(c.Ranges, f.shardRange())
		}
	}
	return f.err("adopt-shards")
}

func (f *fields) shardRange() (r ShardRange) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			r.Shard = in.u32()
		case 2:
			r.From = uint16(in.max(1<<16 - 1))
		case 3:
			r.To = uint16(in.max(1<<16 - 1))
		case 4:
			r.Generation = in.u32()
		case 5:
			r.Parent = in.u32()
		}
	}
	f.bad = f.bad || in.bad
	return r
}
