package store

import (
	"crypto/rand"
	"errors"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// Eight logs grow side by side and lose their beginnings, as they do by snapshots.
func TestTheLogRewritesLittleAndFreesItsDisk(t *testing.T) {
	const groups, entry, entries, snapshotEvery, trailing = 8, 8 << 10, 2000, 500, 125
	lg := zap.NewNop()
	db, err := OpenLogDB(vfs.NewMem(), "log", 0, 1000, NewFailStop(lg, func(err error) { t.Error(err) }), lg)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	data, peak := make([]byte, entry), int64(0)
	_, _ = rand.Read(data)
	for i := uint64(1); i <= entries && err == nil; i++ {
		for g := range uint64(groups) {
			log := SharedLog{DB: db, Group: uint32(g)}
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
