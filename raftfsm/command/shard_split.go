package command

import "google.golang.org/protobuf/encoding/protowire"

// The commands with which a shard, the parent, splits into itself and a new shard, the child. They need
// feature level 11, and are valid only in a leader's own batch. Each one names its attempt. Attempts increase
// across the cluster, and a command of an attempt that has ended changes nothing.

// SlotRange is the slots from From up to, but not including, To. The zero value is the range of a shard that
// has never split: such a shard owns every key that it is sent.
type SlotRange struct{ From, To uint16 }

// Contains reports whether a shard with this range owns the slot.
func (r SlotRange) Contains(slot uint16) bool { return r.To == 0 || r.From <= slot && slot < r.To }

// SplitStep says what a ShardSplit command does.
type SplitStep uint32

// The steps of a split.
const (
	SplitBegin  SplitStep = 1 // child: delete everything and expect chunks
	SplitLoad   SplitStep = 2 // child: turn the chunks into state and expect Follow commands
	SplitWipe   SplitStep = 3 // child: the attempt was aborted; delete everything
	SplitFreeze SplitStep = 4 // parent: record the digest and stop serving
	SplitThaw   SplitStep = 5 // parent: the attempt was aborted; serve again
	SplitCut    SplitStep = 6 // both: drop the other half and serve the next generation
)

// ShardSplit is one step of a split. Its results are OK, Duplicate (the step was taken before), NotEmpty
// (begin or wipe was sent to a shard that serves), and Invalid (the attempt has ended, the step is out of
// order, or the chunks do not add up to the parent's state).
type ShardSplit struct {
	Step    SplitStep
	Attempt uint64
	// Generation and Slots are those of the parent for a load, and those that the shard gets for a cut.
	Generation uint32
	Slots      SlotRange
	// Force makes a cut take effect in any phase, without a freeze.
	Force bool

	// The other fields belong to a load: the parent's number and meta record, the count and the sum of the
	// records in the chunks, and the parent's digest.
	Parent  uint32
	Meta    []byte
	Records uint64
	Sum     [16]byte
	Digest  [16]byte
}

// AppendShardSplit adds the command. Fields: 1 step, 2 attempt, 3 generation, 4 first slot, 5 end slot,
// 6 force, 7 parent, 8 meta record, 9 records, 10 sum, 11 digest.
func AppendShardSplit(dst []byte, c *ShardSplit) []byte {
	dst, mark := begin(dst, KindShardSplit)
	dst = putUint(dst, 1, uint64(c.Step))
	dst = putUint(dst, 2, c.Attempt)
	dst = putUint(dst, 3, uint64(c.Generation))
	dst = putUint(dst, 4, uint64(c.Slots.From))
	dst = putUint(dst, 5, uint64(c.Slots.To))
	dst = putBool(dst, 6, c.Force)
	if c.Step == SplitLoad {
		dst = putUint(dst, 7, uint64(c.Parent))
		dst = putBytes(dst, 8, c.Meta)
		dst = putUint(dst, 9, c.Records)
		dst = putBytes(dst, 10, c.Sum[:])
		dst = putBytes(dst, 11, c.Digest[:])
	}
	return closeAt(dst, mark)
}

// Decode reads the payload of a shard-split command. It aliases b.
func (c *ShardSplit) Decode(b []byte) error {
	*c = ShardSplit{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Step = SplitStep(f.u32())
		case 2:
			c.Attempt = f.uint()
		case 3:
			c.Generation = f.u32()
		case 4:
			c.Slots.From = uint16(f.max(1<<16 - 1))
		case 5:
			c.Slots.To = uint16(f.max(1<<16 - 1))
		case 6:
			c.Force = f.bool()
		case 7:
			c.Parent = f.u32()
		case 8:
			c.Meta = f.bytes()
		case 9:
			c.Records = f.uint()
		case 10:
			f.digest(&c.Sum)
		case 11:
			f.digest(&c.Digest)
		}
	}
	return f.err("shard-split")
}

// SplitChunk carries records of the parent to the child. Its results are OK, Duplicate, Gap (an earlier
// chunk is missing) and Invalid.
type SplitChunk struct {
	Attempt uint64
	// Seq counts the chunks of an attempt from 0.
	Seq uint64
	// Pairs are keys and values, each preceded by its length as a varint.
	Pairs []byte
}

// AppendSplitChunk adds the command. Fields: 1 attempt, 2 sequence, 3 pairs.
func AppendSplitChunk(dst []byte, c *SplitChunk) []byte {
	dst, mark := begin(dst, KindSplitChunk)
	return closeAt(putBytes(putUint(putUint(dst, 1, c.Attempt), 2, c.Seq), 3, c.Pairs), mark)
}

// Decode reads the payload of a split-chunk command. It aliases b.
func (c *SplitChunk) Decode(b []byte) error {
	*c = SplitChunk{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Attempt = f.uint()
		case 2:
			c.Seq = f.uint()
		case 3:
			c.Pairs = f.bytes()
		}
	}
	return f.err("split-chunk")
}

// Follow carries a piece of the stream of entries that the parent has applied since it was captured (see
// AppendFollowed). A piece may begin and end anywhere, and may overlap earlier ones. Its results are OK,
// Duplicate, Gap (earlier bytes are missing) and Invalid.
type Follow struct {
	Attempt uint64
	// Offset is the position of Data in the stream.
	Offset uint64
	Data   []byte
}

// AppendFollow adds the command. Fields: 1 attempt, 2 offset, 3 data.
func AppendFollow(dst []byte, c *Follow) []byte {
	dst, mark := begin(dst, KindFollow)
	return closeAt(putBytes(putUint(putUint(dst, 1, c.Attempt), 2, c.Offset), 3, c.Data), mark)
}

// Decode reads the payload of a follow command. It aliases b.
func (c *Follow) Decode(b []byte) error {
	*c = Follow{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Attempt = f.uint()
		case 2:
			c.Offset = f.uint()
		case 3:
			c.Data = f.bytes()
		}
	}
	return f.err("follow")
}

// AppendFollowed adds an entry of the parent to the stream that Follow commands carry: its index and its
// length as varints, and then its bytes.
func AppendFollowed(stream []byte, index uint64, entry []byte) []byte {
	return protowire.AppendBytes(protowire.AppendVarint(stream, index), entry)
}

// NextFollowed takes the first entry off a stream. ok is false if the stream does not hold a whole one.
func NextFollowed(stream []byte) (index uint64, entry, rest []byte, ok bool) {
	index, n := protowire.ConsumeVarint(stream)
	if n < 0 {
		return 0, nil, stream, false
	}
	entry, m := protowire.ConsumeBytes(stream[n:])
	if m < 0 {
		return 0, nil, stream, false
	}
	return index, entry, stream[n+m:], true
}
