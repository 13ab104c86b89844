package lookup

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func count(t *testing.T, c prometheus.Counter) int {
	t.Helper()
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		t.Fatal(err)
	}
	return int(m.GetCounter().GetValue())
}

// TestModel_I5 checks that no publish after a SUBACK misses the subscriber, and that each topic stays in order,
// while placement, route_key_levels, the slot map and leaders change, and nodes lose their routing leases.
func TestModel_I5(t *testing.T) {
	seeds := uint64(2)
	if os.Getenv("FLOTILLA_SCENARIOS") != "" {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playModel(t, seed) }) })
	}
}

func playModel(t *testing.T, seed uint64) {
	ctx, stop := context.WithCancel(t.Context())
	w := newWorld(ctx, seed)
	defer w.wg.Wait()
	defer stop()
	end := time.Now().Add(45 * time.Second) // longer than route.Linger
	var work sync.WaitGroup
	var probes atomic.Int64
	for range 2 {
		work.Go(func() {
			for time.Now().Before(end) && w.pause(2*time.Second) {
				w.disturb()
			}
		})
	}
	for range 4 {
		work.Go(func() {
			for time.Now().Before(end) && !t.Failed() && w.pause(100*time.Millisecond) {
				w.probe(t, probes.Add(1))
			}
		})
	}
	work.Wait()
	looked, refused, fences := count(t, w.met.ok), count(t, w.met.refused), w.fences.Load()
	t.Logf("%d probes, %d lookups, %d refused, %d fences", probes.Load(), looked, refused, fences)
	if !t.Failed() && (looked == 0 || fences == 0) {
		t.Error("the run had no lookup or no fence")
	}
}

// disturb injects one change or fault.
func (w *world) disturb() {
	node, shard := w.nodes[w.ids[w.intn(modelNodes)]], w.shards[w.intn(modelShards)]
	during := func(flag *atomic.Bool) {
		flag.Store(true)
		w.pause(time.Second)
		flag.Store(false)
	}
	switch w.intn(8) {
	case 0: // one replica moves, or all of them do
		first := w.intn(modelStores)
		stores := slices.Concat(w.ids[first:modelStores], w.ids[:first])
		w.change(func(v *state.ControlView) { v.Placement[shard.id] = stores[:2+first%2] })
	case 1:
		levels := uint32(w.intn(4))
		w.change(func(v *state.ControlView) { setLevels(v, levels) })
	case 2: // slots move to another shard, as in a split
		from := w.intn(router.Slots / 2)
		w.change(func(v *state.ControlView) {
			copy(v.Slots[from:], slices.Repeat([]uint32{shard.id}, router.Slots/2))
			w.version++
		})
	case 3:
		shard.elect()
	case 4:
		during(&node.hung)
	default:
		during(&node.isolated)
	}
}

// probe subscribes while a node publishes to the topic, and publishes once more right after the SUBACK.
func (w *world) probe(t *testing.T, i int64) {
	topic := fmt.Sprintf("devices/%d/cmd", i)
	filter := []string{topic, fmt.Sprintf("devices/%d/#", i), fmt.Sprintf("+/%d/cmd", i), topic + "/#"}[w.intn(4)]
	from, shard := w.nodes[w.ids[w.intn(modelNodes)]], w.shards[w.intn(modelShards)]
	var pending sync.WaitGroup
	var sent, routed atomic.Int64
	publish := func(afterSuback bool) {
		pending.Add(1)
		seq := sent.Add(1)
		from.publish(topic, func(m *router.Match, version uint32) {
			defer pending.Done()
			if before := routed.Swap(seq); before != seq-1 {
				t.Errorf("I4: %s routed message %d of %s after %d", from.id, seq, topic, before)
			}
			if afterSuback && !slices.Contains(m.Durable, numbered(shard.id, version)) {
				t.Errorf("I5: %s missed %s in shard %d: it found %v", from.id, filter, shard.id, m.Durable)
			}
		}, func(err error) {
			defer pending.Done()
			t.Errorf("%s could not route %s: %v", from.id, topic, err)
		})
	}
	publish(false)
	w.pause(10 * time.Millisecond)
	publish(false)
	if shard.commit(router.RouteChange{Filter: filter, Durable: true}) {
		publish(true)
	}
	pending.Wait()
	shard.commit(router.RouteChange{Filter: filter})
}
