package load

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	sampleEvery = 5 * time.Second
	// windowSamples is the number of intervals in the minute over which loads are averaged.
	windowSamples = int(time.Minute / sampleEvery)
	// minActivity is how many activity samples a window needs before it names a hot slot. They stand for
	// about 4,000 changes.
	minActivity = 64
)

// The values of view.HotSlot.Kind.
const (
	kindSession  = "session"
	kindShare    = "shared subscription"
	kindRetained = "retained topic"
)

// slide appends an item to a window and drops the items that no longer fit.
func slide[T any](window []T, item T, size int) []T {
	return append(window[max(0, len(window)+1-size):], item)
}

// reading is the value of a clock that runs only while something works.
type reading struct {
	at     time.Time
	worked time.Duration
}

// workRate turns readings into the work per second of the last minute.
type workRate []reading

func (w *workRate) add(now time.Time, worked time.Duration) float64 {
	*w = slide(*w, reading{now, worked}, windowSamples+1)
	first := (*w)[0]
	if !now.After(first.at) {
		return 0
	}
	return float64(worked-first.worked) / float64(now.Sub(first.at))
}

// interval summarizes the activity of a shard between two samples.
type interval struct {
	total   float64 // all activity samples, including those that the shard had already overwritten
	inSlot  float64 // the estimated part of total in the busiest slot
	slot    uint16
	busiest state.ActivitySample // the most frequent record in that slot
}

func summarize(samples []state.ActivitySample, total uint64) interval {
	out := interval{total: float64(total)}
	slots, records := map[uint16]int{}, map[state.ActivitySample]int{}
	for _, s := range samples {
		slot := slotOf(s)
		records[s]++
		if slots[slot]++; slots[slot] > slots[out.slot] {
			out.slot = slot
		}
	}
	most := 0
	for _, s := range samples {
		if records[s] > most && slotOf(s) == out.slot {
			most, out.busiest = records[s], s
		}
	}
	out.inSlot = out.total * float64(slots[out.slot]) / float64(max(1, len(samples)))
	return out
}

func slotOf(s state.ActivitySample) uint16 { return router.KeySlot(s.Key.Tenant, s.Key.ClientID) }

// shardWindow holds the last minute of one replica.
type shardWindow struct {
	slots     int    // that the shard owns; a change means that it was split
	cursor    uint64 // of state.Shard.Activity
	busy      workRate
	busySince time.Time // zero unless the shard counts as busy
	intervals []interval
}

// add takes a sample and returns the load of the shard, without its ID and sessions.
func (w *shardWindow) add(now time.Time, worked time.Duration, latest interval) Shard {
	w.intervals = slide(w.intervals, latest, windowSamples)
	s := Shard{Busy: min(1, w.busy.add(now, worked)), Hot: w.hotSlot()}
	switch {
	case s.Busy < calmRatio:
		w.busySince = time.Time{}
	case !w.busySince.IsZero():
		s.BusyFor = now.Sub(w.busySince)
	case s.Busy >= BusyRatio:
		w.busySince = now
	}
	return s
}

func (w *shardWindow) hotSlot() *view.HotSlot {
	var total float64
	var top interval
	slots := map[uint16]float64{}
	for _, in := range w.intervals {
		total += in.total
		if slots[in.slot] += in.inSlot; in.inSlot > 0 && slots[in.slot] >= slots[top.slot] {
			top = in
		}
	}
	if total < minActivity || slots[top.slot] <= total/2 {
		return nil
	}
	hot := &view.HotSlot{Slot: top.slot, Share: slots[top.slot] / total, Kind: kindSession, Key: top.busiest.Key.ClientID}
	switch top.busiest.Kind {
	case state.ShareRecord:
		hot.Kind = kindShare
		hot.Key, _ = router.CutPartition(hot.Key)
	case state.RetainedRecord:
		hot.Kind = kindRetained
	}
	if tenant := top.busiest.Key.Tenant; tenant != "" {
		hot.Tenant = command.TenantName(tenant)
	}
	return hot
}
