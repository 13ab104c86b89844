package habit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench/loadconn"
)

const (
	pollInterval     = 10 * time.Millisecond
	progressInterval = 5 * time.Second
)

type run struct {
	cfg        *Config
	progress   io.Writer
	scenes     []*scene
	bystanders bystanders
	working    sync.WaitGroup
}

// Run sets up the habits, measures them together, and removes what they have stored. If ctx is cancelled during
// the measurement, it reports the results so far.
func Run(ctx context.Context, cfg Config, progress io.Writer) (*Report, error) {
	habits, err := cfg.resolve(loadconn.DescriptorLimit())
	if err != nil {
		return nil, err
	}
	rep := &Report{Scale: cfg.Scale, Prefix: "bench" + cmp.Or(cfg.Name, fmt.Sprintf("%06x", rand.N(1<<24))) + "-"}
	fmt.Fprintf(progress, "setting up; client IDs and topics start with %s\n", rep.Prefix)
	running, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	r := &run{cfg: &cfg, progress: progress}
	r.bystanders.scene = newScene(running, abort, &cfg, rep.Prefix)
	for i, h := range habits {
		s := newScene(running, abort, &cfg, fmt.Sprint(rep.Prefix, i+1, "-"))
		s.habit = h
		r.scenes = append(r.scenes, s)
	}
	all := append([]*scene{r.bystanders.scene}, r.scenes...)
	r.working.Go(func() {
		<-running.Done()
		for _, s := range all {
			s.close()
		}
	})

	late := time.AfterFunc(cfg.Timeout, func() { abort(errSetupTimeout) })
	work := r.setUp()
	late.Stop()
	if err = context.Cause(running); err == nil {
		r.measure(running, work, rep)
		if ctx.Err() == nil {
			err = context.Cause(running)
		}
	}
	abort(nil)
	r.working.Wait()
	if !cfg.Keep && len(r.bystanders.members) > 0 {
		fmt.Fprintln(progress, "removing the sessions and retained messages")
		if failure := cleanUp(context.WithoutCancel(ctx), all); failure != nil {
			rep.CleanupError = fmt.Sprintf("sessions or retained messages that start with %s remain: %v", rep.Prefix, failure)
		}
	}
	if err != nil {
		return nil, r.explain(err, rep)
	}
	rep.Bystander = r.bystanders.report(rep.Outcome.cut())
	for i, s := range r.scenes {
		rep.Habits[i].Checks = s.checks(rep.Outcome.cut() && !rep.Habits[i].complete)
	}
	return rep, nil
}

// explain adds to an error what the report would have shown.
func (r *run) explain(err error, rep *Report) error {
	for _, s := range r.scenes {
		if example := s.refusals.example(); example != "" {
			err = fmt.Errorf("%w; first refusal in %s: %s", err, s.habit.Name, example)
		}
	}
	if rep.CleanupError != "" {
		err = fmt.Errorf("%w; %s", err, rep.CleanupError)
	}
	return err
}

func (r *run) setUp() (work []func()) {
	r.bystanders.join()
	for _, s := range r.scenes {
		work = append(work, s.habit.setup(s, r.cfg.count(s.habit)))
	}
	return work
}

func (r *run) measure(ctx context.Context, work []func(), rep *Report) {
	start := time.Now()
	r.working.Go(r.bystanders.run)
	for i, s := range r.scenes {
		rep.Habits = append(rep.Habits, Result{Name: s.habit.Name, Expected: s.expected, kind: s.habit.results})
		r.working.Go(func() {
			work[i]()
			s.workDone.Store(ctx.Err() == nil)
		})
	}
	rep.Outcome = r.watch(ctx, start, rep.Habits)
	if rep.Outcome.cut() {
		r.bystanders.finish(0)
	} else if !r.bystanders.finish(r.cfg.Drain) {
		rep.Outcome = Stalled
	}
	if ctx.Err() != nil {
		rep.Outcome = Interrupted
	}
}

// watch updates the results until the work stops. Progress in any habit keeps all of them running, because a
// broker may serve them in turn.
func (r *run) watch(ctx context.Context, start time.Time, results []Result) Outcome {
	quiet, nextProgress := newQuietTimer(), progressInterval
	for ctx.Err() == nil {
		time.Sleep(pollInterval)
		elapsed, steps, answered, complete := time.Since(start), int64(0), true, true
		for i, s := range r.scenes {
			results[i].update(s, elapsed)
			steps += s.steps.Load()
			answered, complete = answered && s.answered(), complete && results[i].complete
		}
		switch drained := quiet.observe(steps) >= r.cfg.Drain; {
		case complete, drained && answered:
			return Finished
		case drained:
			return Stalled
		case elapsed >= r.cfg.Timeout:
			return TimedOut
		case elapsed >= nextProgress:
			nextProgress = elapsed + progressInterval
			for _, h := range results {
				fmt.Fprintf(r.progress, "%.0fs %s: %d of %d\n", elapsed.Seconds(), h.Name, h.Received, h.Expected)
			}
		}
	}
	return Interrupted
}

// quietTimer measures for how long a counter has not changed.
type quietTimer struct {
	value int64
	since time.Time
}

func newQuietTimer() *quietTimer { return &quietTimer{since: time.Now()} }

func (q *quietTimer) observe(value int64) time.Duration {
	if value != q.value {
		q.value, q.since = value, time.Now()
	}
	return time.Since(q.since)
}
