package store

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"
)

func TestOldCommittedEntriesLeaveTheCache(t *testing.T) {
	const last = 10_000
	r := newLogRig(t)
	l := r.log(1)
	l.cache.maxBytes = 8 << 20
	logs := logEntries(1, last+3, 1)
	r.must(l.StoreLogs(logs[:last]))
	for i, tt := range []struct{ committed, oldest uint64 }{{0, 1}, {1000, 1001 - cachedCommitted}, {last, last + 1 - cachedCommitted}} {
		l.Fence = func() FenceMarks { return FenceMarks{Applied: tt.committed} }
		r.must(l.StoreLog(logs[last+i]))
		if got := l.cache.logs[l.cache.head].Index; got != tt.oldest {
			t.Errorf("with %d committed, the cache starts at %d, want %d", tt.committed, got, tt.oldest)
		}
	}
	if n := cap(l.cache.logs); n > 2*cachedCommitted {
		t.Errorf("the cache keeps space for %d entries", n)
	}
	for _, want := range logs {
		var got raft.Log
		if r.must(l.GetLog(want.Index, &got)); !bytes.Equal(got.Data, want.Data) {
			t.Fatalf("entry %d is %q, want %q", want.Index, got.Data, want.Data)
		}
	}
}
