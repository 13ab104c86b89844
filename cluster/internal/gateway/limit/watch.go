package limit

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

const (
	// memoryEvery is how often the memory is measured. diskEvery is how often stored messages are counted and
	// disk space is reclaimed.
	memoryEvery = 250 * time.Millisecond
	diskEvery   = time.Second
)

// watch monitors the memory and the session queues until the node stops.
func (l *Guard) watch() {
	timer := time.NewTimer(tick.Until(memoryEvery))
	defer timer.Stop()
	for {
		select {
		case <-l.Ctx.Done():
			l.pause(false)
			return
		case <-timer.C:
			timer.Reset(tick.Until(memoryEvery))
		}
		l.look(time.Now())
	}
}

func (l *Guard) look(now time.Time) {
	l.lookAtMemory(now)
	if now.Sub(l.disk.looked) < diskEvery {
		return
	}
	l.disk.looked = now
	l.Go(func() { l.retained.count(l.Ctx, l) })
	l.groups.CountDrops()
	l.lookAtInboxes(now)
}

func mebibytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
