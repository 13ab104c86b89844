package limit

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Names of alarms. They are labels of alarm_active.
const (
	alarmMemory = "memory_high"
	// AlarmDisk means that the free space is below disk_free_min.
	AlarmDisk = "disk_low"
	// alarmFilling means that inboxes are at least half full. alarmRefusing means that full inboxes have
	// refused publishes on this node.
	alarmFilling  = "inbox_filling"
	alarmRefusing = "inbox_refuses"
	// alarmShort means that the free space is below four times disk_free_min.
	alarmShort = "disk_short"
	// AlarmStateFilling means that stored state nears its limit, and alarmStateFull that it has reached it.
	AlarmStateFilling = "state_filling"
	alarmStateFull    = "state_full"
)

// alarm is a condition that operators are told of. set is called by one
// goroutine.
type alarm struct {
	name   string
	active atomic.Bool
	level  atomic.Int64 // the last measurement
	detail atomic.Pointer[string]
	since  atomic.Int64 // unix ms
	looked time.Time
	told   time.Time
	meter  memoryMeter
}

// set raises or clears the alarm, and reports whether it changed. With neither flag the alarm stays as it is.
func (a *alarm) set(raise, clear bool, now time.Time) bool {
	on := a.active.Load()
	switch {
	case !on && raise:
		a.since.Store(now.UnixMilli())
		a.active.Store(true)
	case on && clear:
		a.active.Store(false)
	default:
		return false
	}
	return true
}

// Alarms returns the active alarms of this node.
func (l *Guard) Alarms() []view.Alarm {
	return l.active(&l.memory, &l.disk, &l.filling, &l.refusing, &l.squeeze.short, &l.stored.full)
}

func (l *Guard) active(alarms ...*alarm) []view.Alarm {
	var out []view.Alarm
	for _, a := range alarms {
		if detail := a.detail.Load(); a.active.Load() && detail != nil {
			out = append(out, view.Alarm{Name: a.name, Node: l.NodeID, Detail: *detail, Since: time.UnixMilli(a.since.Load()).UTC()})
		}
	}
	return out
}

// report logs a change of an alarm and shows it in the metrics.
func (l *Guard) report(a *alarm, detail string) {
	on := a.active.Load()
	l.met.alarm(a.name, on)
	if !on {
		a.detail.Store(nil)
		l.Log.Info("alarm cleared: "+a.name, zap.String("event", "alarm.cleared"), zap.String("alarm", a.name))
		return
	}
	a.detail.Store(&detail)
	l.Log.Warn("alarm: "+detail, zap.String("event", "alarm.raised"), zap.String("alarm", a.name))
}
