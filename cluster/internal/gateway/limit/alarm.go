package limit

import (
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
)

// watermark is a limit that is reached at one value and left at a better one. One goroutine calls set.
type watermark struct {
	active atomic.Bool
	level  atomic.Int64 // the last measurement
	looked time.Time
	meter  memoryMeter
}

// set enters or leaves the limit, and reports whether that is a change. With neither flag it stays as it is.
func (w *watermark) set(reached, left bool) bool {
	was := w.active.Load()
	w.active.Store(!was && reached || was && !left)
	return was != w.active.Load()
}

// Alarms returns the active alarms about the limits of this node that make the cluster unhealthy.
func (l *Guard) Alarms() []view.Alarm {
	return l.AlarmRegistry.Active(alarm.MemoryHigh, alarm.DiskLow, alarm.InboxFilling, alarm.InboxRefuses, alarm.DiskShort, alarm.StateFull)
}
