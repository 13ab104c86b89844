package state

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// splitChunkBytes is the size of a chunk, unless a single record is larger.
const splitChunkBytes = 256 << 10

// Copy turns a capture of a parent into commands for the log of its child. One goroutine may use it, but any
// may call Stop.
type Copy struct {
	s      *Shard
	tap    func(index uint64, entry []byte)
	load   command.ShardSplit
	sum    RecordSum
	pairs  []byte
	chunks uint64
}

// StartCopy starts an attempt to split the shard. It must run on the apply goroutine, after the WriteBack
// whose result is captured.
//
// tap gets each later entry, up to and including the one that freezes the shard, just before it is applied.
// It runs on the apply goroutine and must not block. It may keep the entry. A new Copy replaces the tap of an
// older one.
func (s *Shard) StartCopy(attempt uint64, tap func(index uint64, entry []byte)) (*Copy, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.split.Phase != Serving:
		return nil, ErrFrozen
	case s.restore != nil:
		return nil, errors.New("the shard is restoring a backup")
	case s.changed:
		return nil, errors.New("the shard has changes that are not in its store")
	}
	c := &Copy{s: s, tap: tap, load: command.ShardSplit{
		Step: command.SplitLoad, Attempt: attempt, Generation: s.split.Generation, Slots: s.split.Slots,
		Parent: s.id, Meta: s.meta.append(nil, formatVersion), Digest: s.stateSum().bytes(),
	}}
	s.copying.Store(c)
	return c, nil
}

// Begin returns the child's first command.
func (c *Copy) Begin() []byte {
	return command.AppendShardSplit(nil, &command.ShardSplit{Step: command.SplitBegin, Attempt: c.load.Attempt})
}

// Add takes the next record of the capture, or the next fragment of one. It returns a command when a chunk is
// full, and otherwise nil.
func (c *Copy) Add(key, value []byte) (cmd []byte) {
	if !copied(fragment.RecordKey(key)) {
		return nil
	}
	if len(c.pairs)+len(key)+len(value) > splitChunkBytes {
		cmd = c.Flush()
	}
	c.sum.Add(key, value)
	c.pairs = AppendPair(c.pairs, key, value)
	return cmd
}

// Flush returns the command for the records that Add has kept back, or nil if there are none.
func (c *Copy) Flush() []byte {
	if len(c.pairs) == 0 {
		return nil
	}
	chunk := command.SplitChunk{Attempt: c.load.Attempt, Seq: c.chunks, Pairs: c.pairs}
	c.chunks++
	c.pairs = c.pairs[:0]
	return command.AppendSplitChunk(make([]byte, 0, len(chunk.Pairs)+40), &chunk)
}

// Load returns the command that follows the last chunk. It must be in a later entry than that chunk.
func (c *Copy) Load() []byte {
	c.load.Records, c.load.Sum = c.sum.Records, c.sum.Sum()
	return command.AppendShardSplit(nil, &c.load)
}

// Stop removes the tap. A call of it that has already begun may still be running.
func (c *Copy) Stop() { c.s.copying.CompareAndSwap(c, nil) }

// DescribeRecord names the owner of a shard's record, for an error that an operator reads.
func DescribeRecord(key []byte) string {
	if len(key) > 0 && key[0] == keyLane {
		return fmt.Sprintf("the latest replies to node %s", key[1:])
	}
	owner, err := splitKey(key)
	if err != nil || key[0] != keySession && key[0] != keyShare {
		return fmt.Sprintf("key %.64q", key)
	}
	text := fmt.Sprintf("session %q", owner.ClientID)
	if key[0] == keyShare {
		filter, _ := router.CutPartition(owner.ClientID)
		text = fmt.Sprintf("shared subscription %q", filter)
	}
	if owner.Tenant != "" {
		text += " of tenant " + owner.Tenant
	}
	return text
}

// tapEntry passes an entry to the copy in progress.
func (s *Shard) tapEntry(index uint64, entry []byte) {
	if c := s.copying.Load(); c != nil && s.split.Phase == Serving {
		c.tap(index, entry)
	}
}
