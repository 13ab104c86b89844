package reconnect

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// ack is an acknowledged telemetry message. All times count from the start of the run.
type ack struct {
	Sent, At    time.Duration
	Device, Seq uint32
	Broker      uint16
	Resent      bool // it was first sent on an earlier connection, and Sent is not set
}

// change records that a device became ready, or that a ready device lost its connection.
type change struct {
	At             time.Duration
	Device, Broker int
	Ready          bool
	Reason         string
}

// sample is what a group has observed since the previous poll.
type sample struct {
	Acks                         []ack
	Changes                      []change
	Failures                     []string
	Attempts, Rejected, InFlight int
	SessionsLost                 int
}

// poller controls a group in this process or in a child.
type poller interface {
	// poll sets the telemetry interval of each device, where 0 stops the telemetry.
	poll(interval time.Duration) (sample, error)
	stop()
}

// group runs the devices of one process.
type group struct {
	*scenario
	start    time.Time
	devices  []*device
	interval atomic.Int64
	inFlight atomic.Int64
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu     sync.Mutex
	sample sample
}

// startGroup starts the devices whose number modulo s.Processes is index.
func startGroup(ctx context.Context, s *scenario, index int, start time.Time) *group {
	now := time.Now() // A time from another process has no monotonic reading, so start is derived from this one.
	g := &group{scenario: s, start: now.Add(start.Sub(now))}
	ctx, g.cancel = context.WithCancel(ctx)
	g.interval.Store(int64(s.Interval))
	for n := index; n < s.Devices; n += s.Processes {
		id := s.deviceID(n)
		d := &device{
			group: g, number: n, id: id, topic: []byte(s.telemetryPrefix(n) + id), session: mqttc.NewSession(),
			arrived: make(chan struct{}, 1), sent: map[uint32]time.Duration{},
		}
		g.devices = append(g.devices, d)
		g.running.Go(func() { d.run(ctx) })
	}
	g.running.Go(func() { g.sendTelemetry(ctx, newSchedule(len(g.devices), uint64(index))) })
	return g
}

// sendTelemetry visits each device once per interval. This costs much less than a timer per device when most
// ticks find a full window.
func (g *group) sendTelemetry(ctx context.Context, turns *schedule) {
	// minSleep bounds the cost of waking up, and maxSleep the time until a new interval takes effect.
	const minSleep, maxSleep, maxCatchUp = 250 * time.Microsecond, 10 * time.Millisecond, time.Second
	cancelled, cancel := context.WithCancel(ctx)
	cancel()
	payload := make([]byte, g.Size)
	for last := g.now(); ctx.Err() == nil; {
		now, pause := g.now(), maxSleep
		if interval := float64(g.interval.Load()); interval > 0 {
			rounds := min(float64(min(now-last, maxCatchUp))/interval, float64(g.Window))
			untilNext := turns.advance(rounds, func(i int) { g.devices[i].tick(cancelled, payload) })
			pause = min(max(time.Duration(untilNext*interval), minSleep), maxSleep)
		}
		last = now
		time.Sleep(pause)
	}
}

func (g *group) now() time.Duration { return time.Since(g.start) }

func (g *group) record(update func(*sample)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	update(&g.sample)
}

func (g *group) recordChange(c change) {
	c.At = g.now()
	g.record(func(s *sample) { s.Changes = append(s.Changes, c) })
}

func (g *group) poll(interval time.Duration) (sample, error) {
	g.interval.Store(int64(interval))
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.sample
	g.sample = sample{}
	s.InFlight = int(g.inFlight.Load())
	return s, nil
}

func (g *group) stop() {
	g.cancel()
	g.running.Wait()
}
