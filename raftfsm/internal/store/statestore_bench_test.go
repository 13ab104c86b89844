package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"
)

// BenchmarkPointRead reads random records of a state that is larger than the block cache.
func BenchmarkPointRead(b *testing.B) {
	const total, flushes = 96 << 20, 24
	for _, size := range []int{256, 1024, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			fst := NewFailStop(zap.NewNop(), nil)
			wd := NewWatchdog(time.Minute, fst)
			defer wd.Close()
			s, err := OpenState(vfs.Default, b.TempDir(), 1000, fst, wd, zap.NewNop())
			if err != nil {
				b.Fatal(err)
			}
			defer func() { _ = s.DB.Close() }()
			err = EnableBlobFiles(s.DB)
			machine, value, random, records := s.Machine(1, 1), make([]byte, size), rand.NewChaCha8([32]byte{}), uint32(0)
			key := func(i uint32) []byte { return binary.BigEndian.AppendUint32([]byte{byte(i % 8)}, i) }
			for range flushes {
				batch := machine.NewBatch()
				for ; batch.Len() < total/flushes; records++ {
					_, _ = random.Read(value)
					batch.Set(key(records), value)
				}
				err = errors.Join(err, batch.Commit(), s.Flush())
			}
			for s.DB.Metrics().Compact.NumInProgress > 0 {
				time.Sleep(time.Millisecond)
			}
			for b.Loop() {
				if _, failed := machine.Get(key(rand.Uint32N(records))); failed != nil || err != nil {
					b.Fatal(err, failed)
				}
			}
		})
	}
}
