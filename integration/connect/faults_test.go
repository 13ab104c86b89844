package connect

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

const (
	faultEvery     = 9 * time.Second
	nodeFaultEvery = 30 * time.Second
	// beyondSession outlasts keep-alive and session of MQTT, and the shortest session of Kafka.
	beyondSession = 7 * time.Second
)

// victim is a lane with two instances, and what can happen to them.
type victim struct {
	*lane
	path      string // of the connector's file
	instances []*instance
	rng       *rand.Rand
	faults    int
	verdict   verdict
}

// some picks one instance, the other, or both.
func (v *victim) some() []*instance {
	return [][]*instance{v.instances[:1], v.instances[1:], v.instances}[v.rng.IntN(3)]
}

func (v *victim) setWays(ctx context.Context, r harness.Rule, lasts time.Duration) {
	for _, way := range v.ways {
		way.Set(harness.Everybody, r)
	}
	harness.Pause(ctx, lasts)
}

// killConnector stalls the way to the target first, so that the connector dies with messages in hand.
func (v *victim) killConnector(ctx context.Context) (err error) {
	v.setWays(ctx, harness.Rule{StallIn: true}, 250*time.Millisecond)
	killed := v.some()
	for _, in := range killed {
		if !in.running() {
			return errors.New("the connector has ended by itself")
		}
		in.end(os.Kill)
	}
	v.setWays(ctx, harness.Rule{Cut: true}, 50*time.Millisecond)
	v.setWays(ctx, harness.Rule{}, 0)
	for _, in := range killed {
		err = errors.Join(err, in.start(ctx))
	}
	return err
}

func (v *victim) killTarget(ctx context.Context) error {
	if v.crash != nil {
		return v.crash(ctx)
	}
	v.setWays(ctx, harness.Rule{Cut: true}, time.Second)
	v.setWays(ctx, harness.Rule{}, 0)
	return nil
}

// cutAnswer lets the target store, holds its answer, and resets the connection.
func (v *victim) cutAnswer(ctx context.Context) error {
	v.setWays(ctx, harness.Rule{StallOut: true}, 400*time.Millisecond)
	v.setWays(ctx, harness.Rule{StallOut: true, Cut: true}, 50*time.Millisecond)
	v.setWays(ctx, harness.Rule{}, 0)
	return nil
}

func (v *victim) freeze(ctx context.Context) error {
	frozen := v.some()
	err := signalAll(frozen, syscall.SIGSTOP)
	harness.Pause(ctx, beyondSession)
	return errors.Join(err, signalAll(frozen, syscall.SIGCONT))
}

func (v *victim) reload(context.Context) error {
	text := fmt.Sprintf("%s# version %d\n", v.file(2+v.rng.IntN(2)), v.faults)
	return errors.Join(os.WriteFile(v.path, []byte(text), 0o644), signalAll(v.instances, syscall.SIGHUP))
}

func signalAll(instances []*instance, s os.Signal) (err error) {
	for _, in := range instances {
		err = errors.Join(err, in.signal(s))
	}
	return err
}

// suffer spreads faults over the length of the run, each kind once at least.
func (v *victim) suffer(ctx context.Context, length time.Duration) error {
	kinds := []func(context.Context) error{v.killConnector, v.killTarget, v.cutAnswer, v.freeze, v.reload}
	count := max(len(kinds), int(length/faultEvery))
	for began := time.Now(); v.faults < count; v.faults++ {
		if v.faults%len(kinds) == 0 {
			v.rng.Shuffle(len(kinds), reflect.Swapper(kinds))
		}
		due := time.Duration((float64(v.faults) + v.rng.Float64()) * float64(length-beyondSession) / float64(count))
		harness.Pause(ctx, max(500*time.Millisecond, due-time.Since(began)))
		if err := kinds[v.faults%len(kinds)](ctx); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
	}
	return nil
}

// killNodes keeps every second node away until the cluster has given it up. It returns its kills.
func killNodes(t *testing.T, c *harness.Cluster, length time.Duration) (i int, err error) {
	ctx, began, kills := t.Context(), time.Now(), max(1, int(length/nodeFaultEvery))
	for ; i < kills && err == nil && time.Since(began) < length; i++ {
		harness.Pause(ctx, length*time.Duration(3*i+1)/time.Duration(3*kills)-time.Since(began))
		node, killed := c.Nodes[i%len(c.Nodes)], time.Now()
		err = crashNode(ctx, node, time.Second+time.Duration(i%2)*harness.LossTime)
		t.Logf("%s took %.0f s from its kill until it was ready", node.ID, time.Since(killed).Seconds())
	}
	return i, err
}

// govern rests the streams while more messages wait than the faults explain, or while a node cannot catch up.
// So a machine that is too small shows a lower rate in the table, and the run still ends in time.
func govern(ctx context.Context, c *harness.Cluster, streams map[*stream]bool, mostWaiting int) {
	const restartTakes = 20 * time.Second
	for last, whole := time.Now(), time.Now(); ctx.Err() == nil; last = time.Now() {
		harness.Pause(ctx, time.Second)
		all, _ := c.Metrics(ctx) // a node that does not answer is not ready
		if int(all.Sum("flotilla_ready")) == len(c.Nodes) {
			whole = time.Now()
		}
		if int(all.Sum("flotilla_inbox_messages")) > mostWaiting || time.Since(whole) > restartTakes {
			for s := range streams {
				s.rested.Add(int64(time.Since(last)))
			}
		}
	}
}

// TestFaults: every acknowledged number is in the target, and one that is there twice has one id.
func TestFaults(t *testing.T) {
	harness.Long(t)
	length := time.Duration(harness.EnvInt(t, "FLOTILLA_CONNECT_SECONDS", 14)) * time.Second
	rate, seed := harness.EnvInt(t, "FLOTILLA_CONNECT_RATE", 200), harness.Seed(t)
	// A commit takes long while all lanes share the processors. The rate needs more publishes under way then.
	c := harness.Start(t, harness.Options{
		Nodes: 3,
		Flags: []string{"--set", "settings.mqtt.receive_maximum=512", "--set", "settings.mqtt.client_events=true"},
	})
	common, streams := mqttStream(t, "in", addrs(c)...), map[*stream]bool{}
	var victims []*victim
	names := []string{"postgres", "http", "http-batched", "kafka", "influx", "file", "mqtt",
		"mariadb", "cluster", "from-mqtt", "from-kafka", "from-events"}
	if os.Getenv("FLOTILLA_CONNECT_SECONDS")+os.Getenv("FLOTILLA_CONNECT_TARGETS") != "" {
		names = append(names, killLanes()...) // otherwise TestKillsWithBadMessages covers them
	}
	for i, name := range chosen(t, names...) {
		v := &victim{lane: newLane(t, name, c, common), rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		s := newSetup(t, v.nodes...)
		v.path = s.connector(name, "%s", v.file(2))
		v.instances = []*instance{s.start("a"), s.start("b")}
		victims, streams[v.stream] = append(victims, v), true
	}

	var traffic sync.WaitGroup
	flowing, stop := context.WithCancel(t.Context())
	defer traffic.Wait()
	defer stop()
	began, kills := time.Now(), 0
	for s := range streams {
		traffic.Go(func() { s.run(flowing, rate, math.MaxInt, 200*time.Millisecond) })
	}
	traffic.Go(func() { govern(flowing, c, streams, rate*(30+5*len(victims))) })
	harness.Together(t, len(victims)+1, func(i int) (err error) {
		if i == len(victims) {
			kills, err = killNodes(t, c, length)
			return err
		}
		return victims[i].suffer(t.Context(), length)
	})
	harness.Pause(t.Context(), length-time.Since(began))
	stop()
	traffic.Wait()
	lasted := time.Since(began)
	harness.Together(t, len(victims), func(i int) error {
		victims[i].verdict = victims[i].settle(t, victims[i].instances...)
		return nil
	})

	table := "| target | faults | acknowledged | a second | lost | repeated | wrong ids |\n" +
		"|---|---|---|---|---|---|---|\n"
	for _, v := range victims {
		r := v.verdict
		table += fmt.Sprintf("| %s | %d | %d | %.0f | %d | %d | %d |\n", v.name, v.faults+kills,
			r.acknowledged, float64(r.acknowledged)/lasted.Seconds(), r.lost, r.repeated, r.badIDs)
	}
	t.Logf("%.0f s of traffic, %.0f s to catch up and read; %d of the faults killed a node; load %.1f\n%s",
		lasted.Seconds(), (time.Since(began) - lasted).Seconds(), kills, harness.Load(), table)
	harness.Healthy(t, c)
}

// TestPlantedBugs kills a connector whose target is away. The judge must find a loss with each bug, and none
// without one.
func TestPlantedBugs(t *testing.T) {
	t.Parallel()
	for _, bug := range []string{"none", "early-puback", "half-batch"} {
		t.Run(bug, func(t *testing.T) {
			node, s := oneNode(t)
			s.bin, s.env = program(t, "planted"), append(s.env, "FLOTILLA_PLANTED="+bug)
			l := newLane(t, "http-batched", &harness.Cluster{}, mqttStream(t, "in", node.MQTTAddr()))
			s.connector(l.name, "%sbatch: {messages: 10, wait: 1h}", l.file(1))
			in := s.start("a")
			l.ways[0].Set(harness.Everybody, harness.Rule{Cut: true})
			l.stream.run(t.Context(), 1000, 50, time.Millisecond)
			eventually(t, "true", func() any { return in.row(l.name).Failures > 2 })
			in.end(os.Kill)
			l.ways[0].Heal()
			s.start("a")
			eventually(t, "true", func() any { // one session keeps the order, so number 0 comes behind all others
				publish(t, node.MQTTAddr(), "in", slices.Repeat([]string{`{"n":0}`}, 10)...)
				return slices.ContainsFunc(l.seen.all(), func(a arrival) bool { return a.N == 0 })
			})
			if v := judge(l.stream.acknowledged.all(), l.seen.all()); (v.lost == 0) != (bug == "none") {
				t.Errorf("%d of %d messages are lost", v.lost, v.acknowledged)
			}
		})
	}
}
