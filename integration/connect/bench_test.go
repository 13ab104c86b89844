package connect

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestBench measures each target in turn on one cluster of three nodes: first the time from publish to stored
// at 1,000 messages a second, then the rate from the first publish of a burst until its last message is
// stored. The CPU time per message of that burst shows whether the connector or the server is the limit.
func TestBench(t *testing.T) {
	seconds := harness.EnvInt(t, "FLOTILLA_CONNECT_BENCH", 0)
	if seconds == 0 {
		t.Skip("FLOTILLA_CONNECT_BENCH is not set (make bench-connect)")
	}
	aims := map[string]int{"http": 1000, "http-batched": 5000, "mqtt": 8000, "cluster": 8000}
	sessions, load := harness.EnvInt(t, "FLOTILLA_CONNECT_SESSIONS", 1), harness.Load()
	c := harness.Start(t, harness.Options{Nodes: 3})
	harness.WaitLeaders(t, c)
	table := "| to | aim/s | stored/s | of none | idle % | connector µs | server µs | p50 ms | p99 ms | lost | " +
		"repeated |\n|---|---|---|---|---|---|---|---|---|---|---|\n"
	var bare float64
	names := chosen(t, "postgres", "clickhouse", "mongodb", "amqp",
		"http", "http-batched", "kafka", "influx", "file", "mqtt", "cluster")
	for _, name := range append([]string{"none"}, names...) {
		t.Run(name, func(t *testing.T) {
			l, s := newLane(t, name, c, mqttStream(t, name, addrs(c)...)), newSetup(t, addrs(c)...)
			s.connector(name, "%s", l.file(sessions))
			in, aim := s.start("a"), cmp.Or(aims[name], 10000)
			pass := func(rate, total int) (perSecond float64) {
				began := time.Now()
				l.stream.run(t.Context(), rate, total, 4*time.Millisecond)
				harness.Wait(t, harness.Patience, "the connector to catch up", func(context.Context) error {
					if r := in.row(name); int(r.Stored) < len(l.stream.acknowledged.all()) {
						return fmt.Errorf("%+v", r)
					}
					return nil
				})
				return float64(total) / time.Since(began).Seconds()
			}
			pass(1000, 100) // all connections are made
			before := in.metrics()
			pass(1000, 750*seconds)
			after := in.metrics()
			shares, ours, theirs := harness.ProcessorShares(), cpuMeter(t, in.process), cpuMeter(t, l.server)
			rate := pass(math.MaxInt32, aim*seconds)
			idle, _ := shares()
			cost := ours(aim*seconds) + " | " + theirs(aim*seconds)
			goal, fate := "", "|"
			if bare = cmp.Or(bare, rate); name != "none" {
				v := l.settle(t, in)
				goal, fate = fmt.Sprint(aim), fmt.Sprint(v.lost, " | ", v.repeated)
			}
			table += fmt.Sprintf("| %s | %s | %.0f | %.2f | %.0f | %s | ≤ %.0f | ≤ %.0f | %s |\n", name, goal, rate,
				rate/bare, 100*idle, cost, 1000*quantile(before, after, 0.5), 1000*quantile(before, after, 0.99), fate)
		})
	}
	t.Logf("three nodes, %d bytes, sessions: %d, load before %.1f\n%s", payloadBytes, sessions, load, table)
}

// cpuMeter returns a function for the microseconds of CPU time per message that a process, which may be nil, uses
// from now on.
func cpuMeter(t *testing.T, p *process) func(messages int) string {
	if p == nil {
		return func(int) string { return "" }
	}
	used := func() int {
		const microsPerTick = 10_000
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		must(t, err)
		_, afterName, _ := strings.Cut(string(stat), ") ")
		var user, system int
		_, err = fmt.Sscan(strings.Join(strings.Fields(afterName)[11:], " "), &user, &system)
		must(t, err)
		return (user + system) * microsPerTick
	}
	before := used()
	return func(messages int) string { return strconv.Itoa((used() - before) / messages) }
}

// quantile is the bound of the bucket that holds a share of the messages between two scrapes.
func quantile(before, after harness.Metrics, share float64) float64 {
	const name = "flotilla_connector_latency_seconds"
	enough, least := share*(after.Sum(name+"_count")-before.Sum(name+"_count")), math.Inf(1)
	for series, count := range after {
		_, label, _ := strings.Cut(series, `le="`)
		bound, err := strconv.ParseFloat(strings.TrimSuffix(label, `"}`), 64)
		if err == nil && strings.HasPrefix(series, name) && count-before[series] >= enough {
			least = min(least, bound)
		}
	}
	return least
}
