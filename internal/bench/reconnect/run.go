package reconnect

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench/loadconn"
)

const pollInterval = 100 * time.Millisecond

// Env connects a run to its caller.
type Env struct {
	// Progress receives one line per second.
	Progress io.Writer
	// Child returns a command that calls Serve with its standard input and output.
	Child func() *exec.Cmd
	// Faults, if not nil, replaces Config.Hold. Each name starts a wave, and closing the channel ends the hold.
	// An empty name ends the wave once all devices are ready, and checks their retained statuses.
	Faults <-chan string
}

type runner struct {
	*scenario
	history
	env      Env
	start    time.Time
	groups   []poller
	workers  *workers
	interval time.Duration // the current telemetry interval
	inFlight int
	loaded   span  // the period of Config.Load
	err      error // the first failure of a child process

	// The state at the previous progress line.
	printedAt        time.Duration
	printedAcks      int
	printedDelivered int64
}

// Run runs the benchmark. A broker that fails the checks is not an error: see Report.Problems.
func Run(ctx context.Context, cfg Config, env Env) (*Report, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.Prefix == "" {
		cfg.Prefix = fmt.Sprintf("bench%06x", rand.N(1<<24))
	}
	if cfg.Processes == 0 {
		cfg.Processes = processesFor(cfg.Devices, cfg.Workers, loadconn.DescriptorLimit())
	}
	s, err := newScenario(cfg)
	if err != nil {
		return nil, err
	}
	if err := s.prepare(ctx); err != nil {
		return nil, err
	}
	r := &runner{scenario: s, env: env, interval: cfg.Interval, history: newHistory(cfg.Devices, cfg.URLs)}
	if r.workers, err = startWorkers(ctx, s); err != nil {
		return nil, err
	}
	defer r.stop()
	r.start = time.Now()
	for i := 1; i < cfg.Processes; i++ {
		c, err := startChild(env.Child(), assignment{Config: cfg, Index: i, Start: r.start})
		if err != nil {
			return nil, fmt.Errorf("start a child process: %w", err)
		}
		r.groups = append(r.groups, c)
	}
	r.groups = append(r.groups, startGroup(ctx, s, 0, r.start))
	rep := r.measure(ctx)
	return rep, r.err
}

func (r *runner) stop() {
	r.workers.stop()
	var stopping sync.WaitGroup
	for _, g := range r.groups {
		stopping.Go(g.stop)
	}
	stopping.Wait()
}

func (r *runner) now() time.Duration { return time.Since(r.start) }

func (r *runner) allReady() bool { return r.ready == r.Devices }

func (r *runner) measure(ctx context.Context) *Report {
	rep := &Report{Prefix: r.Prefix, Devices: r.Devices, Processes: r.Processes}
	limit := r.Timeout
	if r.Rate > 0 {
		limit += time.Duration(float64(r.Devices) / float64(r.Rate) * float64(time.Second))
	}
	if r.wait(ctx, "connect", limit, r.allReady) {
		if r.Load > 0 {
			rep.Load = r.overload(ctx)
		}
		r.hold(ctx)
		if r.wait(ctx, "settle", r.Timeout, r.allReady) {
			r.check(ctx, rep)
		}
	}
	if rep.Load != nil {
		rep.Load.Delivery = deliveryOf(r.acks, r.workers.arrivalTimes(r.start), r.loaded, r.now())
	}
	r.workerDrops = r.workers.disconnects(r.start)
	r.summarize(rep, r.now())
	rep.Delivered, rep.Duplicates = r.workers.delivered.Load(), r.workers.duplicates.Load()
	rep.WorkerDisconnects = len(r.workerDrops)
	return rep
}

// wait polls the groups until done returns true, and reports whether that happened within the limit.
func (r *runner) wait(ctx context.Context, phase string, limit time.Duration, done func() bool) bool {
	for start := r.now(); r.err == nil && r.now()-start < limit && sleep(ctx, pollInterval); {
		r.poll()
		r.progress(phase)
		if done() {
			return true
		}
	}
	return false
}

func never() bool { return false }

func (r *runner) poll() {
	r.inFlight = 0
	for _, g := range r.groups {
		s, err := g.poll(r.interval)
		if err != nil {
			r.err = err
			return
		}
		r.add(s)
		r.inFlight += s.InFlight
	}
}

func (r *runner) progress(phase string) {
	now, delivered := r.now(), r.workers.delivered.Load()
	if now/time.Second == r.printedAt/time.Second {
		return
	}
	acks, seconds := r.acks[r.printedAcks:], (now - r.printedAt).Seconds()
	fmt.Fprintf(r.env.Progress, "%ds %s ready=%d attempts=%d dropped=%d acked/s=%.0f delivered/s=%.0f puback_p99=%.0fms in_flight=%d by_broker=%v\n",
		now/time.Second, phase, r.ready, r.attempts, r.dropped, float64(len(acks))/seconds,
		float64(delivered-r.printedDelivered)/seconds, latencyOf(acks, nil).P99, r.inFlight, r.readyAt)
	r.printedAt, r.printedAcks, r.printedDelivered = now, len(r.acks), delivered
}

func (r *runner) hold(ctx context.Context) {
	if r.env.Faults == nil {
		r.wait(ctx, "hold", r.Hold, never)
		return
	}
	const forever = 1<<63 - 1
	r.wait(ctx, "hold", forever, func() bool {
		select {
		case name, open := <-r.env.Faults:
			if !open {
				return true
			}
			if name == "" {
				return !r.endWave(ctx)
			}
			// The name arrived at some time after the previous poll.
			r.faults = append(r.faults, span{name: name, from: r.now() - pollInterval})
			fmt.Fprintf(r.env.Progress, "%ds fault %q\n", r.now()/time.Second, name)
		default:
		}
		return false
	})
}

// endWave waits until all devices are ready, and reports whether they are. It checks the retained statuses now,
// because the next fault would make the devices publish them again.
func (r *runner) endWave(ctx context.Context) bool {
	if !r.wait(ctx, "settle", r.Timeout, r.allReady) {
		return false
	}
	if len(r.faults) > 0 {
		r.faults[len(r.faults)-1].to = r.now()
	}
	wrong := r.checkStatus(ctx)
	fmt.Fprintf(r.env.Progress, "%ds check not_online=%d\n", r.now()/time.Second, wrong)
	return true
}

func (r *runner) checkStatus(ctx context.Context) int {
	topics, err := r.notOnline(ctx)
	if err != nil {
		r.failures["status check: "+reason(err)]++
	}
	r.wrongStatus = append(r.wrongStatus, topics...)
	return len(topics)
}

// overload measures the normal latency, offers the load, and waits until the latency is normal again.
func (r *runner) overload(ctx context.Context) *Load {
	const window, floorMillis = 2 * time.Second, 100
	first := len(r.acks)
	r.wait(ctx, "baseline", window, never)
	load := &Load{Offered: float64(r.Load), NormalMillis: max(floorMillis, 2*latencyOf(r.acks[first:], nil).P99)}

	r.interval = max(1, time.Duration(float64(r.Devices)/float64(r.Load)*float64(time.Second)))
	r.poll()
	first, start, delivered := len(r.acks), r.now(), r.workers.delivered.Load()
	r.wait(ctx, "load", r.LoadTime, never)
	r.interval = r.Interval
	r.poll()
	end, last := r.now(), len(r.acks)
	r.loaded = span{from: start, to: end}
	load.Seconds = (end - start).Seconds()
	load.Acked = float64(last-first) / load.Seconds
	load.Delivered = float64(r.workers.delivered.Load()-delivered) / load.Seconds
	load.Puback = latencyOf(r.acks[first:], nil)

	// Latency is normal from the start of the first window in which the PUBACK p99 is low, all devices are
	// ready, and the workers lag by less than one poll.
	since, first := end, last
	load.Recovered = r.wait(ctx, "recover", r.Timeout, func() bool {
		lagging := r.workers.delivered.Load() < int64(last)
		last = len(r.acks)
		if lagging || !r.allReady() || latencyOf(r.acks[first:], nil).P99 > load.NormalMillis {
			since, first = r.now(), last
		}
		return r.now()-since >= window && last > first
	})
	if !load.Recovered {
		since = r.now()
	}
	load.RecoverySeconds = (since - end).Seconds()
	return load
}

// check stops the telemetry, waits for the outstanding messages, and reads the retained statuses.
func (r *runner) check(ctx context.Context, rep *Report) {
	r.interval = 0
	r.poll()
	drained := func() bool {
		return r.inFlight == 0 && r.allReady() && r.workers.delivered.Load() >= int64(len(r.acks)) && r.workers.missing(r.acks) == 0
	}
	for {
		before := r.workers.delivered.Load()
		if r.wait(ctx, "drain", r.Drain, drained) || r.workers.delivered.Load() == before {
			break
		}
	}
	rep.Lost, rep.Unacknowledged = r.workers.missing(r.acks), r.inFlight
	r.checkStatus(ctx)
	rep.Checked = ctx.Err() == nil
}
