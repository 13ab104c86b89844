package sim

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

const (
	// seedsDefault is how many seeds a plain go test plays.
	seedsDefault = 10
	// progressEvery is how often a long run says how far it is.
	progressEvery = time.Minute
)

// TestSeeds plays seeds, as many at a time as there are processors: FLOTILLA_SIM_SEED is the first one,
// FLOTILLA_SIM_SEEDS how many (one if the first is given). It reports every seed that fails.
func TestSeeds(t *testing.T) {
	newSeedRun(t, seedsDefault).all(t, func(t *testing.T, o Options) *checker.Report {
		only := os.Getenv("FLOTILLA_SIM_RUN")
		if only == "operated" {
			return playOperated(t, o)
		}
		r := playBasic(t, o)
		if only == "basic" || t.Failed() {
			return r
		}
		o.Dir = t.TempDir()
		if second := playOperated(t, o); second != nil {
			r.Faults += second.Faults
			for qos, n := range second.Acked {
				r.Acked[qos] += n
			}
		}
		return r
	})
}

// playBasic plays the first run of a seed, whose kind its last digit selects.
func playBasic(t *testing.T, o Options) *checker.Report {
	o = vary(o)
	t.Logf("seed %d: %s", o.Seed, o.mix.name)
	w := NewWorld(t, o)
	if o.mix.restore {
		w = w.runRestore(t.TempDir())
	} else {
		w.Run(o.mix.duration)
	}
	if n := o.mix.broadcastThreshold; n != 0 {
		t.Logf("seed %d: broadcast threshold %d, logs used: %v", o.Seed, n, w.usedLogs.Load())
	}
	return report(t, w)
}

// playOperated plays the second run of a seed, in which an operator works during the faults.
func playOperated(t *testing.T, o Options) *checker.Report {
	o = operate(o)
	t.Logf("seed %d: %s", o.Seed, o.mix.name)
	w := NewWorld(t, o)
	w.runOperated()
	return report(t, w)
}

// all plays the seeds.
func (r *seedRun) all(t *testing.T, play func(t *testing.T, o Options) *checker.Report) {
	if r.count > seedsDefault {
		stop := r.progress()
		defer stop()
	}
	var workers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), r.count) {
		workers.Go(func() {
			for {
				seed, ok := r.take()
				if !ok {
					return
				}
				if !t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) { r.play(t, seed, play) }) {
					r.noteFailure(seed)
					t.Errorf("seed %d failed: FLOTILLA_SIM_SEED=%d go test -run '^%s$' ./integration/sim", seed, seed, t.Name())
				}
			}
		})
	}
	workers.Wait()
}

// seedRun is the seeds of a run, and what came of them.
type seedRun struct {
	first uint64
	count int
	begun time.Time

	mu      sync.Mutex
	started int      // guarded by mu
	done    int      // guarded by mu
	acked   [3]int   // guarded by mu, by QoS
	faults  int      // guarded by mu
	failed  []uint64 // guarded by mu
}

func newSeedRun(t *testing.T, count int) *seedRun {
	if testing.Short() {
		count = 1
	}
	r := &seedRun{first: 1, count: count, begun: time.Now()}
	number := func(name string, bits int) (uint64, bool) {
		v := os.Getenv(name)
		if v == "" {
			return 0, false
		}
		n, err := strconv.ParseUint(v, 10, bits)
		if err != nil || n == 0 {
			t.Fatalf("%s is %q, not a number from 1 on", name, v)
		}
		return n, true
	}
	if n, ok := number("FLOTILLA_SIM_SEED", 64); ok {
		r.first, r.count = n, 1
	}
	if n, ok := number("FLOTILLA_SIM_SEEDS", 31); ok {
		r.count = int(n)
	}
	return r
}

func (r *seedRun) take() (seed uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.started == r.count {
		return 0, false
	}
	r.started++
	return r.first + uint64(r.started-1), true
}

func (r *seedRun) play(t *testing.T, seed uint64, play func(t *testing.T, o Options) *checker.Report) {
	begun := time.Now()
	bubble(t, seed, func(t *testing.T, o Options) { r.note(play(t, o)) })
	t.Logf("seed %d: %v of real time", seed, time.Since(begun).Round(time.Millisecond))
}

func (r *seedRun) note(rep *checker.Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done++
	if rep == nil {
		return
	}
	r.faults += rep.Faults
	for qos, n := range rep.Acked {
		r.acked[qos] += n
	}
}

func (r *seedRun) noteFailure(seed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = append(r.failed, seed)
}

// progress says now and then how far the run is, until stop is called, and then what came of it.
func (r *seedRun) progress() (stop func()) {
	tick, end := time.NewTicker(progressEvery), make(chan struct{})
	go func() {
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				fmt.Fprintf(os.Stderr, "%v; about %v to go\n", r, r.left())
			case <-end:
				return
			}
		}
	}()
	return func() {
		close(end)
		fmt.Fprintln(os.Stderr, r)
	}
}

func (r *seedRun) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Sprintf("%d of %d seeds from %d on in %v: %d faults, %d acknowledged with QoS 1, %d with QoS 2; failed seeds: %v",
		r.done, r.count, r.first, time.Since(r.begun).Round(time.Second), r.faults, r.acked[1], r.acked[2], r.failed)
}

// left is how long the rest will take, if it takes as long as what is done.
func (r *seedRun) left() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return (time.Since(r.begun) / time.Duration(max(r.done, 1)) * time.Duration(r.count-r.done)).Round(time.Minute)
}
