package state_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// jobCase describes a queue, its workers and its QoS 2 jobs.
type jobCase struct {
	partitions uint16
	strategy   command.ShareStrategy
	limit      uint32
	workers    []jobWorker
	jobs       []string
	faults     map[int]string // "kill" or "restore", by round
}

func newJobCase(draw func(what string, n int) int) jobCase {
	c := jobCase{
		partitions: uint16(draw("partitions", 4)), strategy: command.ShareStrategy(draw("strategy", 4)),
		limit: uint32(1 + draw("limit", 2)), faults: map[int]string{},
	}
	kinds, quota := []string{"ok", "ok", "ok", "crash", "exit", "hang"}, draw("quota", 3)
	if quota > 0 { // in 0.4.0, a hang counts only on a connection that has done a job and would do another
		kinds = kinds[:5]
	}
	for i := range 1 + draw("workers", 3) {
		c.workers = append(c.workers, jobWorker{
			hung: i == 1, quota: quota, expiryS: uint32(3600 * draw("persistent", 2)), window: uint16(1 + draw("window", 5)),
		})
	}
	for range 6 {
		c.jobs = append(c.jobs, kinds[draw("job", len(kinds))])
	}
	for round := 1; round < 20; round++ {
		if fault := draw("fault", 12); fault >= 10 {
			c.faults[round] = []string{"kill", "restore"}[fault-10]
		}
	}
	return c
}

// jobRun plays a jobCase.
type jobRun struct {
	jobCase
	w         *world
	submitted int
	outcomes  map[string]string
	round     int
}

func (w *world) startJobs(c jobCase) *jobRun {
	r := &jobRun{jobCase: c, w: w, outcomes: map[string]string{}}
	w.shardOf(jobQueue).apply(queueCmd(command.Queue{
		Op: command.QueueDeclare, Partitions: c.partitions, Strategy: c.strategy,
		Options: command.QueueOptions{AckTimeoutS: 3, DeliveryLimit: c.limit},
	}))
	w.carry()
	for i := range r.workers {
		r.workers[i].w, r.workers[i].ref.SessionKey = w, key(fmt.Sprint("w", i))
	}
	for _, kind := range c.jobs {
		r.submit(kind)
	}
	return r
}

func (r *jobRun) submit(kind string) {
	job := fmt.Sprint(kind, r.submitted)
	r.submitted++
	for _, sh := range r.w.shards {
		sh.apply(toStreams("job/"+job, job, func(m *command.Message) { m.QoS = 2 }))
	}
}

// play reports whether the queue becomes empty within some rounds. It checks that each job is done, dead or queued.
func (r *jobRun) play(rounds int) (empty bool) {
	for ; rounds > 0 && r.w.collectDead(r.outcomes) > 0; rounds-- {
		switch r.round++; {
		case r.round%40 == 0: // in 0.4.0, only a worker that has done a job can show that another one hangs
			r.submit("ok")
		case r.faults[r.round] == "kill":
			r.w.kill("n1")
			r.w.carry()
		case r.faults[r.round] == "restore":
			r.w.restore()
		}
		for i := range r.workers {
			r.workers[i].step(r.outcomes)
		}
		r.w.carry()
		r.w.tick(1000)
	}
	queued := int(r.w.collectDead(r.outcomes))
	if len(r.outcomes)+queued < r.submitted {
		r.w.t.Fatalf("of %d jobs, %d are queued and these have ended: %v", r.submitted, queued, r.outcomes)
	}
	return queued == 0
}

func (r *jobRun) finish() {
	if !r.play(1000) {
		r.w.t.Fatalf("of %d jobs, only these have ended: %v", r.submitted, r.outcomes)
	}
}

func (r *jobRun) wantNoGoodJobDead() {
	for job, outcome := range r.outcomes {
		if strings.HasPrefix(job, "ok") && outcome != "done" {
			r.w.t.Fatalf("%s is a dead letter: %v", job, r.outcomes)
		}
	}
}

// Every job ends, through restarts, node failures and restores. A good one can only become a dead letter if its
// worker hangs or leaves without a bad job, or loses its session while it has the job.
func TestQueueJobsAreDoneOrDead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, 2, command.ShardSettings{})
		c, reliable := newJobCase(w.draw), w.draw("reliable workers", 2) == 0
		for i := 0; reliable && i < len(c.workers); i++ {
			c.workers[i] = jobWorker{expiryS: 3600, window: c.workers[i].window}
		}
		r := w.startJobs(c)
		r.finish()
		if reliable {
			r.wantNoGoodJobDead()
		}
	})
}

// The rules of 0.4.0 cannot change, and do not end every bad job. Random cases therefore check only their safety.
func TestLegacyQueueLosesNoJob(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, 2, command.ShardSettings{FeatureLevel: 18})
		r := w.startJobs(newJobCase(w.draw))
		r.play(200)
		r.wantNoGoodJobDead()
	})
}

// inFixedLegacyWorld runs a function once with the rules of 0.4.0, in a world whose draws are always the same.
func inFixedLegacyWorld(t *testing.T, fn func(*world)) {
	defer func() {
		if t.Skipped() {
			t.Error("the world has used up its draws")
		}
	}()
	draws := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(draws) // it cannot fail
	rapid.MakeFuzz(func(t *rapid.T) {
		fn(newWorld(t, 2, command.ShardSettings{FeatureLevel: 18}))
	})(t, draws)
}

func TestLegacyQueueEndsTheJobsOfFixedCases(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inFixedLegacyWorld(t, func(w *world) {
				rng := rand.NewPCG(seed, 0)
				r := w.startJobs(newJobCase(func(_ string, n int) int { return int(rng.Uint64() % uint64(n)) }))
				r.finish()
				r.wantNoGoodJobDead()
			})
		})
	}
}

// In 0.4.0, jobs that hang a worker and jobs that make it exit can keep each other's failures from counting.
func TestLegacyQueueRetriesSomeJobsUntilTheUpgrade(t *testing.T) {
	inFixedLegacyWorld(t, func(w *world) {
		r := w.startJobs(jobCase{
			strategy: command.ShareHashTopic, limit: 2,
			workers: []jobWorker{{expiryS: 3600, window: 4}, {window: 4, hung: true}},
			jobs:    []string{"hang", "ok", "crash", "hang", "hang", "exit"},
		})
		if r.play(1000) {
			w.t.Fatal("all jobs have ended, so the rules of stored logs have changed")
		}
		r.wantNoGoodJobDead()
		for _, sh := range w.shards {
			sh.apply(configureCmd(command.ShardSettings{FeatureLevel: statetest.CurrentLevel}))
		}
		r.finish()
	})
}
