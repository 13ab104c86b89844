package store

import (
	"bytes"
	"testing"

	"github.com/hashicorp/raft"
)

func TestLargeEntriesFarBehindComeWithoutData(t *testing.T) {
	r := newLogRig(t)
	l := r.log(1)
	l.CacheLimit = func() int { return 1 << 20 }
	logs := logEntries(1, 40, 1)
	for i, e := range logs {
		e.Type, e.Data = raft.LogCommand, bytes.Repeat([]byte{byte(i)}, 64<<10)
	}
	logs[1].Data = []byte("small")
	logs[2].Type = raft.LogConfiguration // raft reads its data itself
	r.must(l.StoreLogs(logs))
	w := WaitingLog{Log: l, Applied: func() uint64 { return 40 }, Most: 8 << 20}
	for index, want := range map[uint64]bool{1: true, 2: false, 3: false, 20: true, 30: false, 40: false} {
		var e raft.Log
		r.must(w.GetLog(index, &e))
		whole, err := l.Whole(&e)
		r.must(err)
		if isFetchedLater(&e) != want {
			t.Errorf("entry %d came with %d bytes", index, len(e.Data))
		}
		if !bytes.Equal(whole.Data, logs[index-1].Data) {
			t.Errorf("entry %d has lost its data", index)
		}
	}
}
