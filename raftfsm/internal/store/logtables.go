package store

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// mostBusy bounds the groups with tables of their own. Each costs a file and an fsync in every flush.
const mostBusy = 20

// LogTables decides where the tables of the shared log end. The zero value is ready.
//
// A table with the newest entries of two groups spans all older entries of the second one, and its compaction
// writes those again. So a busy group begins a new table. Other groups do not: their tables would be tiny, and
// nothing would ever merge them.
type LogTables struct {
	mu      sync.Mutex
	written map[uint32]int // bytes of each group since busy was chosen
	total   int
	busy    []uint32 // ascending
}

// note counts an append. t may be nil.
func (t *LogTables) note(group uint32, bytes int) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.written == nil {
		t.written = map[uint32]int{}
	}
	t.written[group] += bytes
	if t.total += bytes; t.total < logMemTable/2 {
		return
	}
	maps.DeleteFunc(t.written, func(_ uint32, n int) bool { return n < t.total/mostBusy })
	t.busy, t.written, t.total = slices.Sorted(maps.Keys(t.written)), nil, 0
}

// end is a pebble.SpanPolicyFunc. A table ends where its second busy group would begin.
func (t *LogTables) end(first []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	var group [4]byte
	copy(group[:], first)
	t.mu.Lock()
	defer t.mu.Unlock()
	if i, _ := slices.BinarySearch(t.busy, binary.BigEndian.Uint32(group[:])); i+1 < len(t.busy) {
		end = binary.BigEndian.AppendUint32(nil, t.busy[i+1])
	}
	return pebble.SpanPolicy{}, end, nil
}
