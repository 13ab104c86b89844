package collector

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// A storm begins when the connections grow by stormGrowth between two looks. It ends after calmLooks
	// without such a growth.
	lookEvery, stormGrowth, calmLooks = 100 * time.Millisecond, 10, 50
	// connectRoom is a little more than a node allocates for each client that comes back after a loss.
	connectRoom = 48 << 10
	// mostRoom bounds the room of a storm, and so does one markShare-th of the memory watermark.
	mostRoom, markShare = 256 << 20, 8
	// usualPercent is the runtime's own GOGC. At that value its least heap is smallestHeap.
	usualPercent, smallestHeap = 100, 4 << 20
	// percentStep makes changes of GOGC rare. Each stops all goroutines for a moment.
	percentStep = 25
)

// watch chooses GOGC by the growth of the connections.
type watch struct {
	most   int64 // bytes of room
	before int   // connections before the storm
	last   int   // connections at the last look
	left   int   // looks until the storm is over
}

func newWatch(mark int64) *watch {
	if mark == 0 {
		return &watch{most: mostRoom}
	}
	return &watch{most: min(mostRoom, mark/markShare)}
}

// look returns GOGC for the time until the next look. scanned are the bytes that GOGC is a percentage of.
func (w *watch) look(connections int, scanned func() int64) int {
	if w.left = max(0, w.left-1); w.left == 0 {
		w.before = w.last
	}
	if connections-w.last >= stormGrowth {
		w.left = calmLooks
	}
	w.last = connections
	if w.left == 0 || connections <= w.before {
		return usualPercent
	}
	room := min(w.most, int64(connections-w.before)*connectRoom)
	return usualPercent + int(100*room/max(scanned(), smallestHeap))/percentStep*percentStep
}

// scannedBytes are the live heap and the stacks, as the last collection found them.
func scannedBytes() int64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() + s[1].Value.Uint64())
}

// Pace follows the connections of a node until stop is called. mark is the node's memory watermark in bytes,
// 0 for none. GOGC in the environment wins.
func Pace(ctx context.Context, mark int64, connections func() int) (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer debug.SetGCPercent(usualPercent)
		w, percent := newWatch(mark), usualPercent
		for tick := time.Tick(lookEvery); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if next := w.look(connections(), scannedBytes); next != percent {
				percent = next
				debug.SetGCPercent(percent)
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}
