package migrate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const (
	// queueLimit is the size of a session queue in all three brokers. Each keeps its default overflow policy.
	queueLimit = 1000
	shardCount = 2
	// referenceWait is how long Mosquitto and the release may take for a message that the markers have overtaken.
	// It can be short, because a message that is wrongly counted as lost there cannot fail the test.
	referenceWait = time.Second
	// releaseRuns is how often the release must avoid a defect, because it can win a race by luck.
	releaseRuns = 3
)

// broker is one of the three programs under comparison.
type broker struct {
	name    string
	ports   []int            // by node; Mosquitto has the same port for all
	cluster *harness.Cluster // nil for Mosquitto
	wait    time.Duration    // for a missing message
}

type comparison struct{ mosquitto, release, commit *broker }

// TestNoWorseThanRelease plays the same random scenarios against Mosquitto, a release and this commit. It fails if a
// subscriber sees a kind of defect with this commit that it sees with neither of the others, or any defect in a scenario
// that a guarantee decides.
func TestNoWorseThanRelease(t *testing.T) {
	harness.Long(t)
	release := harness.ReleasedBinary(t, cmp.Or(os.Getenv("FLOTILLA_COMPARE_RELEASE"), harness.LatestRelease))
	commit, port := harness.Binary(t), unusedPort(t)
	runMosquitto(t, t.TempDir(), port, fmt.Sprintf("allow_anonymous true\nmax_queued_messages %d\n", queueLimit))
	common := []string{fmt.Sprint("settings.shards=", shardCount), fmt.Sprint("settings.inbox.max_messages=", queueLimit), "settings.inbox.overflow=drop_oldest"}
	c := comparison{
		mosquitto: &broker{name: "Mosquitto", ports: []int{port, port, port}, wait: referenceWait},
		release:   startCompared(t, "the release", release, referenceWait, 3, common...),
		commit:    startCompared(t, "this commit", commit, harness.Standstill, 3, common...),
	}
	first, seeds := harness.Seed(t), harness.EnvInt(t, "FLOTILLA_COMPARE_SEEDS", 3)
	playAll := func(list []scenario, judge func(*testing.T, scenario, uint64)) {
		for _, s := range list {
			t.Run(s.name, func(t *testing.T) {
				if s.heavy && os.Getenv("FLOTILLA_COMPARE_SEEDS") == "" {
					t.Skip("it would stall other suites: run make compare")
				}
				for i := 0; i < seeds; i += s.seedStep {
					seed := first + uint64(i)
					t.Run(fmt.Sprint(seed), func(t *testing.T) { judge(t, s, seed) })
				}
			})
		}
	}
	playAll(scenarios(), c.compare)
	c.release.cluster.KillAll(t) // it would only take CPU
	playAll(guaranteeScenarios(), c.expectNoDefect)
}

func startCompared(t *testing.T, name, binary string, wait time.Duration, nodes int, settings ...string) *broker {
	var flags []string
	for _, s := range settings {
		flags = append(flags, "--set", s)
	}
	b := &broker{name: name, wait: wait, cluster: harness.Start(t, harness.Options{Nodes: nodes, Bin: binary, Flags: flags})}
	b.cluster.WaitHealthy(t, harness.Patience)
	for _, n := range b.cluster.Nodes {
		b.ports = append(b.ports, int(netip.MustParseAddrPort(n.MQTTAddr()).Port()))
	}
	return b
}

func (c comparison) compare(t *testing.T, s scenario, seed uint64) {
	known := defects{}
	run := func(b *broker, attempt int) defects {
		p := newPlay(t, b, fmt.Sprintf("%s-%d-%d", s.name, seed, attempt), seed, known)
		s.run(p)
		found := p.finish()
		for _, line := range found.lines() {
			t.Logf("%s: %s", b.name, line)
		}
		return found
	}
	maps.Copy(known, run(c.mosquitto, 0))
	maps.Copy(known, run(c.release, 0))
	worse := run(c.commit, 0).without(known)
	for attempt := 1; attempt < releaseRuns && len(worse) > 0; attempt++ {
		worse = worse.without(run(c.release, attempt))
	}
	for _, line := range worse.lines() {
		t.Errorf("worse than both Mosquitto and the release: %s", line)
	}
}

func (c comparison) expectNoDefect(t *testing.T, s scenario, seed uint64) {
	b := c.commit
	if s.nodes > 0 {
		b = startCompared(t, b.name, harness.Binary(t), b.wait, s.nodes, s.settings...)
	}
	p := newPlay(t, b, fmt.Sprintf("%s-%d", s.name, seed), seed, nil)
	s.run(p)
	for _, line := range p.finish().lines() {
		t.Error(line)
	}
}

// defect is the unit of comparison. It names no message, because a race hits other messages in every run.
type defect struct {
	subscriber, kind string
	// curable means that a message that is still on its way would remove the defect.
	curable bool
}

// defects has the messages that each defect affects.
type defects map[defect][]*message

func (d defects) without(known defects) defects {
	rest := maps.Clone(d)
	maps.DeleteFunc(rest, func(key defect, _ []*message) bool { return known[key] != nil })
	return rest
}

func (d defects) curable() bool {
	for key := range d {
		if key.curable {
			return true
		}
	}
	return false
}

func (d defects) lines() (lines []string) {
	for key, messages := range d {
		lines = append(lines, fmt.Sprintf("subscriber %q: %s: %d, such as %s", key.subscriber, key.kind, len(messages), messages[0]))
	}
	slices.Sort(lines)
	return lines
}
