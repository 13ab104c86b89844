package router

import (
	"fmt"
	"runtime"
	"testing"
)

func liveHeap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

func TestBytesFollowsTheHeapAndCompactReleasesIt(t *testing.T) {
	all := make([]RouteChange, 50_000)
	for i := range all {
		all[i] = RouteChange{Filter: fmt.Sprintf("devices/%d/cmd", i), Durable: true}
	}
	before := liveHeap()
	table := NewTable()
	table.Reset(1, 1, all)
	full := table.Bytes()
	if heap := liveHeap() - before; full < heap*8/10 || full > heap*12/10 {
		t.Errorf("Bytes is %d, but the heap grew by %d", full, heap)
	}
	table.Reset(1, 2, all[:len(all)/2])
	table.Compact()
	if left := table.Bytes(); left > full*2/3 {
		t.Errorf("%d of %d bytes are left for half of the filters", left, full)
	}
	table.Reset(1, 3, all[:100])
	table.Compact()
	if left := table.Bytes(); left > full/10 {
		t.Errorf("%d of %d bytes are left for 100 filters", left, full)
	}
	for i, want := range map[int]bool{0: true, 99: true, 100: false} {
		if got := !table.Match("", []byte(all[i].Filter)).Empty(); got != want {
			t.Errorf("%s matches: %v, want %v", all[i].Filter, got, want)
		}
	}
}

func TestKeysThatLookLikeGroups(t *testing.T) {
	keys := []uint64{groupKeys, 1, 1<<64 - 1, groupKeys - 1}
	trie := NewTrie[uint64]()
	for range keys {
		keys = append(keys[1:], keys[0])
		for _, key := range keys {
			trie.Set("a", key, key)
		}
		for i, key := range keys {
			if v, ok := trie.Delete("a", key); !ok || v != key || trie.Count("a") != len(keys)-1-i {
				t.Fatalf("Delete(%x) = %x, %v, and leaves %d pairs", key, v, ok, trie.Count("a"))
			}
		}
	}
	if trie.Filters() != 0 || len(trie.groups.free) != int(trie.groups.used) {
		t.Error("the empty trie keeps a filter or a group")
	}
}
