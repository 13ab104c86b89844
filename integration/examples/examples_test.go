package examples

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// pipeline holds the programs of one language. Their topic, queue and stream have its name.
type pipeline struct {
	name                      string
	publisher, worker, reader *program
}

// scenario takes all pipelines through the same steps.
type scenario struct {
	victim, survivor *harness.Node
	pipelines        []pipeline
	jobs             []string // what each publisher has been given
}

func TestExamples(t *testing.T) {
	harness.Long(t)
	all := commands(t)
	// These settings keep the clients on their node while the machine is busy.
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "settings.shards=3", "--set", "raft.heartbeat=2s", "--set", "settings.lease.lost_after=10s",
	}})
	s := &scenario{victim: c.Nodes[0], survivor: c.Nodes[2]}
	s.flotilla(t, "settings set failover.auto false")
	nodes := []string{c.Nodes[0].MQTTAddr(), c.Nodes[1].MQTTAddr(), c.Nodes[2].MQTTAddr()}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		example := func(role string, args ...string) *program {
			return newProgram(t, name+" "+role, all[name][role], args, nodes)
		}
		s.pipelines = append(s.pipelines, pipeline{
			name, example("publisher", name), example("worker", "$share/"+name+"/"+name), example("reader", name, name),
		})
	}
	for i, step := range []func(*testing.T){
		s.refusePublishes, s.failReaders, s.restartWorkers, s.killWorkers, s.killNode, s.checkStreams, s.failJobs, s.overtakeReaders,
	} {
		began := time.Now()
		step(t)
		t.Logf("step %d took %v", i+1, time.Since(began).Round(time.Millisecond))
	}
}

// refusePublishes lets the publishers find no queue, and then a full one.
func (s *scenario) refusePublishes(t *testing.T) {
	s.flotilla(t, "settings set -y share.max_messages 2")
	for _, p := range s.pipelines {
		p.publisher.start(t)
	}
	s.publish(t, numbered("refused", 3)...)
	for _, p := range s.pipelines {
		p.publisher.awaitOutput(t, "retrying: %s", "no matching subscribers")
		// The queue and the stream must both exist before the next retry.
		must(t, p.publisher.cmd.Process.Signal(syscall.SIGSTOP))
		s.flotilla(t, "share create %s --filter %[1]s --ack explicit --prefetch 8 --ack-timeout 30s --retry-delay 1s "+
			"--delivery-limit 5 --dedup-window 10m", p.name)
		s.flotilla(t, "stream create %s --filter %[1]s --max-age 7d --dedup-window 10m", p.name)
		must(t, p.publisher.cmd.Process.Signal(syscall.SIGCONT))
	}
	// A full queue accepts a few more messages before the publishers' node refuses them.
	harness.WaitSlowly(t, harness.Patience, "a refusal for each publisher", func(context.Context) error {
		for _, p := range s.pipelines {
			if !strings.Contains(p.publisher.output(t), "exceeded") {
				s.publish(t, fmt.Sprint("refused-", len(s.jobs)))
				return fmt.Errorf("the %s has logged none", p.publisher.name)
			}
		}
		return nil
	})
	s.flotilla(t, "settings set share.max_messages 10000")
}

// failReaders gives the readers an output that is full. checkStreams shows that they have skipped nothing.
func (s *scenario) failReaders(t *testing.T) {
	for _, p := range s.pipelines {
		p.reader.startWithStdout(t, "/dev/full")
	}
	for _, p := range s.pipelines {
		p.reader.awaitExit(t, false)
		p.reader.awaitOutput(t, "%s", "no space left")
		p.reader.start(t)
	}
}

// restartWorkers stops the workers during a backlog, which must neither repeat a job nor use an attempt.
func (s *scenario) restartWorkers(t *testing.T) {
	s.publish(t, numbered("restart", 20)...)
	for _, p := range s.pipelines {
		p.publisher.awaitOutput(t, "committed %s\n", s.jobs...)
		p.worker.start(t)
		p.worker.awaitOutput(t, "done %s ", s.jobs[0])
		must(t, p.worker.cmd.Process.Signal(syscall.SIGTERM))
	}
	for _, p := range s.pipelines {
		p.worker.awaitExit(t, true)
		p.worker.start(t)
	}
	s.awaitJobs(t)
	for _, p := range s.pipelines {
		out := p.worker.output(t)
		if runs, first := strings.Count(out, "done "), strings.Count(out, "(attempt 1)"); runs != len(s.jobs) || first != runs {
			t.Fatalf("the %s did %d jobs, %d at the first attempt, want %d", p.worker.name, runs, first, len(s.jobs))
		}
	}
}

// killWorkers loses a job if a worker answers before the work. killNode waits for these jobs too.
func (s *scenario) killWorkers(t *testing.T) {
	s.publish(t, numbered("crash", 15)...)
	for _, p := range s.pipelines {
		p.worker.awaitOutput(t, "done %s ", "crash-2")
		p.worker.kill(t)
	}
	for _, p := range s.pipelines {
		p.worker.start(t)
	}
}

func (s *scenario) killNode(t *testing.T) {
	harness.WaitSlowly(t, harness.Patience, "all examples to use "+s.victim.ID, func(ctx context.Context) error {
		status, err := s.victim.Status(ctx)
		if err != nil {
			return err
		}
		for _, n := range status.Nodes {
			if n.ID == s.victim.ID && n.Clients == 3*len(s.pipelines) {
				return nil
			}
		}
		return fmt.Errorf("the nodes are %+v", status.Nodes)
	})
	s.publish(t, numbered("before", 20)...)
	for _, p := range s.pipelines {
		p.publisher.awaitOutput(t, "committed %s\n", "before-10")
	}
	// The node freezes first, so that it dies with unread publishes and acknowledgements. No check depends on the time.
	must(t, s.victim.Pause())
	s.publish(t, numbered("during", 10)...)
	time.Sleep(200 * time.Millisecond)
	must(t, s.victim.Kill())
	s.awaitJobs(t)
}

// checkStreams wants each job at its own position, which also shows that no retry was stored twice.
func (s *scenario) checkStreams(t *testing.T) {
	for _, p := range s.pipelines {
		var lines []string
		for i, job := range s.jobs {
			lines = append(lines, fmt.Sprint(i+1, " ", p.name, " ", job))
		}
		p.reader.awaitOutput(t, "0:%s\n", lines...)
		if strings.Contains(p.reader.output(t), "gap in partition") {
			t.Errorf("the %s reports a gap", p.reader.name)
		}
		p.reader.kill(t)
	}
}

// failJobs turns the timeout up, so that only an answer can fail a job.
func (s *scenario) failJobs(t *testing.T) {
	for _, p := range s.pipelines {
		s.flotilla(t, "share set %s --ack-timeout 1h", p.name)
	}
	s.publish(t, "flaky", "invalid", "good")
	for _, p := range s.pipelines {
		p.worker.awaitOutput(t, "done %s", "flaky (attempt 2)", "good (attempt 1)")
		s.awaitEmptyQueue(t, p)
		const want = "rejected"
		var dead struct{ Items []view.QueueMessage }
		must(t, s.query(t, &dead, "share", "messages", p.name, "--dead"))
		if len(dead.Items) != 1 || dead.Items[0].Reason != want {
			t.Errorf("the dead letters of the %s are %+v, want one with the reason %s", p.worker.name, dead.Items, want)
		}
	}
}

// overtakeReaders lets retention remove what was published since the readers stopped.
func (s *scenario) overtakeReaders(t *testing.T) {
	for _, p := range s.pipelines {
		s.flotilla(t, "stream set -y %s --max-age 1s", p.name)
	}
	for _, p := range s.pipelines {
		harness.WaitSlowly(t, harness.Patience, "retention in "+p.name, func(ctx context.Context) error {
			var stream view.Stream
			if err := s.survivor.Do(ctx, http.MethodGet, "/api/v1/streams/"+p.name, nil, &stream); err != nil || stream.Messages == 0 {
				return err
			}
			return fmt.Errorf("%d messages remain", stream.Messages)
		})
		s.flotilla(t, "stream set %s --max-age 7d", p.name)
		p.reader.start(t)
	}
	s.publish(t, "last")
	for _, p := range s.pipelines {
		must(t, p.publisher.stdin.Close())
		p.publisher.awaitExit(t, true)
		p.reader.awaitOutput(t, "%s", "gap in partition 0: missed ", p.name+" last\n")
	}
}

func numbered(prefix string, n int) (jobs []string) {
	for i := range n {
		jobs = append(jobs, fmt.Sprint(prefix, "-", i))
	}
	return jobs
}

func (s *scenario) publish(t *testing.T, jobs ...string) {
	t.Helper()
	s.jobs = append(s.jobs, jobs...)
	for _, p := range s.pipelines {
		_, err := fmt.Fprintln(p.publisher.stdin, strings.Join(jobs, "\n"))
		must(t, err)
	}
}

// awaitJobs waits until the queues are drained, and checks that every job was done.
func (s *scenario) awaitJobs(t *testing.T) {
	t.Helper()
	for _, p := range s.pipelines {
		p.publisher.awaitOutput(t, "committed %s\n", s.jobs...)
		s.awaitEmptyQueue(t, p)
		out := p.worker.output(t)
		for _, job := range s.jobs {
			if !strings.Contains(out, "done "+job+" ") {
				t.Errorf("the %s has not done %s", p.worker.name, job)
			}
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}

func (s *scenario) awaitEmptyQueue(t *testing.T, p pipeline) {
	t.Helper()
	harness.WaitSlowly(t, harness.Patience, "the queue "+p.name+" to drain", func(ctx context.Context) error {
		var shares struct{ Items []view.Share }
		if err := s.survivor.Do(ctx, http.MethodGet, "/api/v1/shares", nil, &shares); err != nil {
			return err
		}
		if !slices.ContainsFunc(shares.Items, func(q view.Share) bool { return q.Name == p.name && q.Queue == 0 }) {
			return fmt.Errorf("the queues are %+v", shares.Items)
		}
		return nil
	})
}

func (s *scenario) flotilla(t *testing.T, format string, args ...any) {
	t.Helper()
	harness.MustCommand(t, s.survivor, strings.Fields(fmt.Sprintf(format, args...))...)
}

func (s *scenario) query(t *testing.T, result any, args ...string) error {
	t.Helper()
	out, code := harness.Command(t, s.survivor, append(args, "-o", "json")...)
	if code != 0 {
		return fmt.Errorf("flotilla %v: %s", args, out)
	}
	return json.Unmarshal([]byte(out), result)
}
