package state

import (
	"fmt"
	"slices"
)

// An inbox's floor rises with its first entry. What is finished before the first one leaves a hole in the
// store that no command looks at again, and the floor stays below it. Packet ids are counted from the floor
// (session/scheduler_inbox.go), so a reader that is far ahead of it looks where it really is: otherwise it would wait
// for ids that are long free.

// farAhead is how far ahead of the floor a reader looks: half of the packet ids, so that it never waits.
const farAhead = 1 << 14

// lowest is the floor as far as anybody knows it.
func (b *inbox) lowest() uint64 { return max(b.floor, b.seenFloor.Load()) }

// lookUpFloor finds the first entry that the inbox still holds. What goes meanwhile only raises it. The
// caller holds no lock.
func (f *fetch) lookUpFloor() error {
	f.s.mu.RLock()
	q, _, err := f.source()
	if err != nil || f.s.loads != f.loads || q.sid != f.sid || q.box == nil || q.box.coldLive() == 0 {
		f.s.mu.RUnlock()
		return nil // the next page is of another time, or has the floor
	}
	b, floor, dead := q.box, q.box.hot, slices.Clone(q.box.dead)
	from := b.lowest()
	f.s.mu.RUnlock()
	err = scanStored(f.store, f.sid, from, floor, dead, func(c entryInfo, _ []byte) bool {
		floor = c.seq
		return false
	})
	if err != nil {
		return fmt.Errorf("find the first entry: %w", err)
	}
	f.s.mu.RLock()
	defer f.s.mu.RUnlock()
	if f.s.loads == f.loads { // else the store was taken away meanwhile, and may have looked empty
		b.seenFloor.Store(floor) // at worst an older one, by another reader
		f.page.Floor = max(f.page.Floor, floor)
	}
	return nil
}
