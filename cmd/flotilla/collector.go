package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// In a storm of connects the heap grows by what stays, so a garbage collection frees little. Each one takes
// the processors from the connected clients for 100 ms or more. So a node collects less often meanwhile.

const (
	// A storm begins when the connections grow by stormGrowth between two looks. It ends after calmLooks
	// without such a growth.
	lookEvery, stormGrowth, calmLooks = 100 * time.Millisecond, 10, 50
	// stormRoom is how much the heap may grow between two collections of a storm. stormShare bounds that to
	// a part of the memory that the process may use.
	stormRoom, stormShare = 256 << 20, 16
	// usualPercent is the runtime's own GOGC. At that value its least heap is smallestHeap.
	usualPercent, smallestHeap = 100, 4 << 20
)

// stormWatch chooses GOGC by the growth of the connections.
type stormWatch struct {
	room        int64 // bytes
	connections int   // at the last look
	left        int   // looks until the storm is over
}

// newStormWatch takes the memory that the process may use, 0 if that is not known.
func newStormWatch(memory int64) *stormWatch {
	if memory == 0 {
		return &stormWatch{room: stormRoom}
	}
	return &stormWatch{room: min(stormRoom, memory/stormShare)}
}

// look returns GOGC for the time until the next look. scanned are the bytes that GOGC is a percentage of.
func (w *stormWatch) look(connections int, scanned func() int64) int {
	w.left = max(0, w.left-1)
	if connections-w.connections >= stormGrowth {
		w.left = calmLooks
	}
	w.connections = connections
	if w.left == 0 {
		return usualPercent
	}
	return max(usualPercent, int(100*w.room/max(scanned(), smallestHeap)))
}

// scannedBytes are the live heap and the stacks, as the last collection found them.
func scannedBytes() int64 {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() + s[1].Value.Uint64())
}

// paceCollector follows the connections of a node until stop is called. GOGC in the environment wins.
func paceCollector(ctx context.Context, connections func() int) (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer debug.SetGCPercent(usualPercent)
		w, percent := newStormWatch(memoryLimit()), usualPercent
		for tick := time.Tick(lookEvery); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if next := w.look(connections(), scannedBytes); next != percent {
				percent = next
				debug.SetGCPercent(percent) // it stops all goroutines for a moment
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}
