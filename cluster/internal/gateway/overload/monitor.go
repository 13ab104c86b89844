package overload

import (
	"fmt"
	"runtime"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

// alarmTicks is by how many the ticks with overload must outnumber those without it to raise the alarm, and the
// reverse to clear it.
const alarmTicks = 30

// Monitor drives the admission control of a node.
type Monitor struct {
	node  *local.Node
	lanes func() []*lane.Lane
	met   *metrics

	// Owned by Run.
	score int
	cause delays // the last ones that exceeded the target
}

// delays are the measurements of one tick.
type delays struct {
	cpu, commit time.Duration
	shard       uint32 // with the longest commit delay
}

func (d delays) String() string {
	if d.cpu >= d.commit {
		return fmt.Sprintf("work queues %v for this node's CPU", d.cpu.Round(time.Millisecond))
	}
	return fmt.Sprintf("commits queue %v, longest in shard %d", d.commit.Round(time.Millisecond), d.shard)
}

// New returns a Monitor. lanes returns the node's current lanes to the shards.
func New(node *local.Node, lanes func() []*lane.Lane) *Monitor {
	return &Monitor{node: node, lanes: lanes, met: newMetrics(node.Cfg.Registerer)}
}

// Run measures until the node stops.
func (m *Monitor) Run() {
	var previous time.Duration
	for {
		wait := tick.Until(admission.Tick)
		due := time.Now().Add(wait)
		if local.Sleep(m.node.Ctx, wait) != nil {
			return
		}
		runtime.Gosched() // a timer lets its goroutine skip the run queue
		late := max(0, time.Since(due))
		d := m.commitDelays()
		d.cpu, previous = min(late, previous), late // a single pause is not a queue
		m.update(d)
		for _, l := range m.lanes() {
			l.SetCongested(m.node.Admission.Congested())
		}
	}
}

func (m *Monitor) commitDelays() delays {
	lanes := m.lanes()
	if len(lanes) == 0 {
		return delays{}
	}
	samples := make([]admission.Sample, len(lanes))
	for i, l := range lanes {
		samples[i] = l.SampleDelay()
	}
	delay, slowest := admission.Combine(samples)
	return delays{commit: delay, shard: lanes[slowest].Shard}
}

func (m *Monitor) update(d delays) {
	delay := max(d.cpu, d.commit)
	if delay > admission.TargetDelay {
		m.cause = d
	}
	waiting := m.node.Admission.Adjust(delay)
	if waiting != [admission.Classes]int{} && m.node.Admission.Congested() {
		if m.score = min(m.score+1, alarmTicks); m.score == alarmTicks {
			m.node.AlarmRegistry.SetDetail(alarm.Overloaded, m.describe(waiting))
		}
	} else if m.score = max(m.score-1, 0); m.score == 0 {
		m.node.AlarmRegistry.Set(alarm.Overloaded)
	}
	m.met.set(d, waiting, m.node.Admission.BusyPublishers(), m.node.AlarmRegistry.Has(alarm.Overloaded))
}

func (m *Monitor) describe(waiting [admission.Classes]int) string {
	connect, subscribe, publish := waiting[admission.Connect], waiting[admission.Subscribe], waiting[admission.Publish]
	return fmt.Sprintf("%d clients wait; %v (to connect: %d, to subscribe: %d, to publish: %d)",
		connect+subscribe+publish, m.cause, connect, subscribe, publish)
}
