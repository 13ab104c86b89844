package store

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// Eight logs grow side by side and lose their beginnings, as they do by snapshots.
func TestTheLogRewritesLittleAndFreesItsDisk(t *testing.T) {
	const groups, entry, entries, snapshotEvery, trailing = 8, 8 << 10, 2000, 500, 125
	lg, tables := zap.NewNop(), new(LogTables)
	stop := NewFailStop(lg, func(err error) { t.Error(err) })
	db, err := OpenLogDB(vfs.NewMem(), "log", 0, 1000, tables, stop, lg)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	data, peak := make([]byte, entry), int64(0)
	_, _ = rand.Read(data)
	for i := uint64(1); i <= entries && err == nil; i++ {
		for g := range uint64(groups) {
			log := SharedLog{DB: db, Group: uint32(g), Tables: tables}
			err = errors.Join(err, log.append([]*raft.Log{{Index: i, Data: data}}, false))
			if i > trailing && (i+60*g)%snapshotEvery == 0 {
				err = errors.Join(err, log.deleteRange(0, i-trailing, false))
			}
		}
		if i%20 == 0 {
			err = errors.Join(err, db.Flush())
			for db.Metrics().Compact.NumInProgress > 0 {
				runtime.Gosched()
			}
			peak = max(peak, db.Metrics().Total().TablesSize)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	rewritten := float64(db.Metrics().Total().TableBytesCompacted) / (groups * entry * entries)
	room := float64(peak) / (groups * entry * (snapshotEvery + trailing))
	t.Logf("each byte was rewritten %.2f times; the tables took %.2f of the longest logs", rewritten, room)
	if rewritten > 2 || room > 1.5 {
		t.Error("want at most 2 and 1.5")
	}
}

func TestOnlyBusyGroupsBeginTables(t *testing.T) {
	for _, tt := range []struct{ busy, want []uint32 }{
		{nil, nil}, {[]uint32{7}, nil}, {[]uint32{1, 2, 200}, []uint32{2, 200}},
	} {
		var tables LogTables
		for range 1000 {
			for g := range uint32(256) {
				tables.note(g, 100)
			}
			for _, g := range tt.busy {
				tables.note(g, 10_000)
			}
		}
		var got []uint32
		for _, end, _ := tables.end(nil); end != nil; _, end, _ = tables.end(end) {
			got = append(got, binary.BigEndian.Uint32(end))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("with busy groups %v tables begin at %v, want %v", tt.busy, got, tt.want)
		}
	}
}
