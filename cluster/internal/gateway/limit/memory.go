package limit

import (
	"fmt"
	"runtime"
	runtimemetrics "runtime/metrics"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
)

// memoryGCEvery is the least time before the meter forces another garbage collection. Garbage is no reason to
// refuse clients.
const memoryGCEvery = 2 * time.Second

const (
	// trimTime is how long the replicas get to empty their caches before publishers are paused.
	trimTime = 500 * time.Millisecond
	// pressureHold is how long the caches stay empty after the memory was last near the watermark.
	pressureHold = 30 * time.Second
)

// pressure is a period in which the caches are kept empty. The watch goroutine owns it.
type pressure struct {
	began, until time.Time
	trimming     bool // no measurement has seen the empty caches yet
}

// lookAtMemory reacts in three steps. Near the watermark it empties the caches. Above it, it pauses publishers.
// Connections need memory too, so a sixteenth above the watermark it also refuses new clients.
func (l *Guard) lookAtMemory(now time.Time) {
	high := l.Cfg.Limits.MemoryHigh
	if high <= 0 {
		return
	}
	measure, p := l.Cfg.Limits.MemoryUsed, &l.pressure
	if measure == nil {
		measure = l.memory.meter.used
	}
	if p.trimming && now.Sub(p.began) >= trimTime {
		p.trimming, l.memory.meter.stale = false, true
	}
	used := measure(high)
	if used > high && !p.trimming && !l.MemoryShort() { // the last collection may have run during a large request
		l.memory.meter.stale = true
		used = measure(high)
	}
	near := used >= high-high/10
	l.followPressure(near, now)
	l.memoryFull.Store(used > high+high/16 && !p.trimming)
	// The alarm ends a tenth below the mark, so that it does not flap.
	if !l.memory.set(used > high && !p.trimming, !near) {
		return
	}
	detail := ""
	if l.pause(l.MemoryShort()); l.MemoryShort() {
		detail = fmt.Sprintf("%s of memory is in use and the high watermark is %s: "+
			"the caches are empty and publishers are paused", mebibytes(used), mebibytes(high))
	}
	l.AlarmRegistry.SetDetail(alarm.MemoryHigh, detail)
}

// followPressure keeps the caches empty while the memory is near the watermark, and for pressureHold afterwards.
func (l *Guard) followPressure(near bool, now time.Time) {
	p := &l.pressure
	if near {
		p.until = now.Add(pressureHold)
	}
	switch on := now.Before(p.until); {
	case on == l.Memory.Pressure():
	case on:
		p.began, p.trimming = now, true
		l.Memory.SetPressure(true)
		l.met.pressure.Set(1)
		for id := range l.groups.View().Shards {
			if r := l.groups.Replica(id + 1); r != nil {
				r.Group.TrimCaches()
			}
		}
	default:
		l.Memory.SetPressure(false)
		l.met.pressure.Set(0)
	}
}

// memoryMeter measures the memory of this process. It belongs to one goroutine.
type memoryMeter struct {
	collected time.Time
	cycles    uint64
	stale     bool // memory was freed after the last collection
	samples   []runtimemetrics.Sample
}

// Places of the samples of a memoryMeter.
const (
	memTotal = iota
	memReleased
	memFree
	memUnused
	memObjects
	memLive
	memCycles
)

// used returns the bytes in use. Near or above high it leaves garbage out, and may force a collection to do
// so.
func (m *memoryMeter) used(high int64) int64 {
	if m.samples == nil {
		for _, name := range []string{
			"/memory/classes/total:bytes", "/memory/classes/heap/released:bytes", "/memory/classes/heap/free:bytes",
			"/memory/classes/heap/unused:bytes", "/memory/classes/heap/objects:bytes", "/gc/heap/live:bytes", "/gc/cycles/total:gc-cycles",
		} {
			m.samples = append(m.samples, runtimemetrics.Sample{Name: name})
		}
	}
	most := m.read()
	// An alarm ends a tenth below the mark, so garbage must be left out from there on.
	if most < high-high/10 {
		return most
	}
	if now := time.Now(); m.stale || m.value(memCycles) == m.cycles && now.Sub(m.collected) >= memoryGCEvery {
		runtime.GC()
		most = m.read()
		m.collected, m.stale = time.Now(), false
	}
	if c := m.value(memCycles); c != m.cycles {
		m.cycles, m.collected = c, time.Now()
	}
	return most - int64(m.value(memObjects)) + int64(min(m.value(memLive), m.value(memObjects)))
}

// read takes the samples and returns what is mapped and not free, garbage
// included.
func (m *memoryMeter) read() int64 {
	runtimemetrics.Read(m.samples)
	return int64(m.value(memTotal)) - int64(m.value(memReleased)) - int64(m.value(memFree)) - int64(m.value(memUnused))
}

func (m *memoryMeter) value(i int) uint64 {
	if m.samples[i].Value.Kind() != runtimemetrics.KindUint64 {
		return 0
	}
	return m.samples[i].Value.Uint64()
}
