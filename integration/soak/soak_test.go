package soak

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Run(m)) }

const patience = 2 * time.Minute

// plan sets the size and the pace of a run.
type plan struct {
	devices  int
	interval time.Duration // between two messages of a device
	period   time.Duration // between two faults; also the mean lifetime of a connection
	outage   time.Duration // how long a fault lasts
	logKiB   int           // the limit of a Raft log; that of the journal is twice as high
}

// soak is a cluster with its clients.
type soak struct {
	plan
	tb         testing.TB
	cluster    *harness.Cluster
	connectors [2]*connector
	backupDir  string
	figures    []string // those of the processes, which the report must have

	ctx        context.Context // the lifetime of all clients
	wg         sync.WaitGroup
	quiet      atomic.Bool // ends the publishing and the churn
	targetDown atomic.Bool

	telemetry, commands, broadcasts, jobs *flow
	states                                []atomic.Int64 // by device, the newest acknowledged version
	connections                           atomic.Int64
	puback, delivery                      harness.Delays
	deadLetters                           int
	backups                               map[string]bool // those that were verified
}

// TestSoakLosesNothing runs each fault once under a small workload.
func TestSoakLosesNothing(t *testing.T) {
	harness.Long(t)
	s := start(t, plan{devices: 60, interval: 3 * time.Second, period: 4 * time.Second, outage: 2 * time.Second, logKiB: 8 << 10})
	s.runFaults(time.Now())
	s.finish()
}

// BenchmarkSoak repeats the same faults in each quarter of the run, and compares the last quarter with the second.
func BenchmarkSoak(b *testing.B) {
	quarter := time.Duration(harness.EnvInt(b, "FLOTILLA_SOAK_MINUTES", 0)) * time.Minute / 4
	if quarter == 0 {
		b.Skip("a long run: make soak")
	}
	period := quarter / time.Duration(len(faults()))
	s := start(b, plan{
		devices: harness.EnvInt(b, "FLOTILLA_SOAK_DEVICES", 3000), interval: 30 * time.Second, period: period, outage: period / 8,
		// The logs and the journal must reach their limits within the first quarter, however short that is.
		logKiB: max(1<<10, int(quarter.Seconds())*6),
	})
	began := time.Now()
	r := s.startRecorder(cmp.Or(os.Getenv("FLOTILLA_SOAK_OUT"), b.TempDir()), began, quarter)
	for i := range 4 {
		shares, backups := harness.ProcessorShares(), len(s.backups)
		s.runFaults(began.Add(time.Duration(i) * quarter))
		idle, stolen := shares()
		b.Logf("quarter %d: the CPUs were %.0f%% idle, and the hypervisor took %.0f%%", i+1, 100*idle, 100*stolen)
		if n := len(s.backups) - backups; n < len(faults())/2 {
			b.Errorf("quarter %d has only %d scheduled backups", i+1, n)
		}
		r.saveProfiles(i + 1)
	}
	r.report()
	s.finish()
}

func start(tb testing.TB, p plan) *soak {
	s := &soak{
		plan: p, tb: tb, backupDir: tb.TempDir(), backups: map[string]bool{}, states: make([]atomic.Int64, p.devices),
		telemetry: newFlow("telemetry", "workers", "reader", "group", "connector"),
		commands:  newFlow("commands", "devices"), broadcasts: newFlow("broadcasts", "devices"), jobs: newFlow("jobs", "workers"),
	}
	planted := []string{"FLOTILLA_PLANTED=" + os.Getenv("FLOTILLA_PLANTED")} // for FLOTILLA_TAGS=planted
	s.cluster = harness.Start(tb, harness.Options{Nodes: 3, Proxied: true, Env: planted, Flags: []string{
		"--set", fmt.Sprintf("raft.snapshot_after=%dKiB", p.logKiB), "--set", fmt.Sprintf("journal.max_size=%dKiB", 2*p.logKiB),
		"--set", "backup.target=" + s.backupDir, "--set", "backup.keep=3",
		"--set", "backup.interval=" + max(p.period.Round(time.Second), 15*time.Second).String(),
	}})
	s.cluster.WaitHealthy(tb, patience)
	s.ctx = tb.Context()
	tb.Cleanup(s.wg.Wait)
	s.startConsumers()
	s.startConnectors()
	for _, p := range s.processes() {
		values, err := p.measure(s.ctx)
		s.must(err)
		for name := range values {
			s.figures = append(s.figures, p.name+" "+name)
		}
	}
	s.startFleet()
	s.startBackend()
	return s
}

// finish kills all nodes under load, and then waits for everything that was acknowledged.
func (s *soak) finish() {
	s.cluster.KillAll(s.tb)
	s.quiet.Store(true)
	s.cluster.StartAll(s.tb)
	s.cluster.WaitHealthy(s.tb, patience)
	for _, f := range []*flow{s.telemetry, s.commands, s.broadcasts, s.jobs} {
		harness.WaitSlowly(s.tb, patience, "all acknowledged "+f.name, func(context.Context) error {
			s.retryDeadLetters()
			return f.complete()
		})
		s.tb.Log(f)
	}
	if n := s.commands.repeats(); n > 0 {
		s.tb.Errorf("%d QoS 2 commands arrived twice", n)
	}
	s.checkStates(s.cluster.Nodes[0], s.acknowledgedStates())
	s.awaitRetained(s.cluster.Nodes[0], "status", func(_ int, value string) bool { return value == "online" })
	s.command("cluster", "verify")
	s.restoreBackup()
	s.tb.Logf("%d connections, %d dead letters, %d scheduled backups", s.connections.Load(), s.deadLetters, len(s.backups))
	if s.deadLetters == 0 || len(s.backups) == 0 {
		s.tb.Error("the run made no dead letter or no scheduled backup")
	}
}

func (s *soak) command(args ...string) {
	s.tb.Helper()
	harness.MustCommand(s.tb, s.cluster.Nodes[0], args...)
}

func (s *soak) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}
