package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// balanced is a fleet of devices with wills that reconnect through a load balancer.
type balanced struct {
	*World
	t *testing.T

	mu     sync.Mutex
	counts map[*machine]int
	// pinned makes the balancer choose by source, and otherwise it chooses by least connections.
	pinned bool
	dials  int
	absent map[int]bool
}

// newBalanced connects devices to the first two nodes. Every second one has a clean session.
func newBalanced(t *testing.T, o Options, devices int) *balanced {
	b := &balanced{World: formed(t, o), t: t, counts: map[*machine]int{}, pinned: true, absent: map[int]bool{}}
	b.changeSetting("mqtt.will_grace", "20s")
	time.Sleep(time.Second)
	mustDialDevice(t, b.World, b.nodes[0], "watcher", "will/device/#").Abort()
	var all sync.WaitGroup
	t.Cleanup(func() {
		all.Wait()
		b.Close(false)
		report(t, b.World)
	})
	for i := range devices {
		all.Go(func() { b.live(i) })
	}
	time.Sleep(3 * time.Second)
	return b
}

func (b *balanced) choose(device int) *machine {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.absent[device] {
		return nil
	}
	m := b.nodes[device/2%2]
	if !b.pinned {
		up := slices.DeleteFunc(slices.Clone(b.nodes), func(m *machine) bool { return b.running(m) == nil })
		m = slices.MinFunc(up, func(x, y *machine) int { return b.counts[x] - b.counts[y] })
	}
	b.counts[m]++
	b.dials++
	return m
}

func (b *balanced) locked(fn func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn()
}

func (b *balanced) live(i int) {
	id := fmt.Sprint("device/", i)
	for ctx := b.t.Context(); ctx.Err() == nil; time.Sleep(time.Second) {
		m := b.choose(i)
		if m == nil {
			return
		}
		c, err := mqttc.Dial(ctx, mqttc.Options{
			Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				return b.Hub.Node(fmt.Sprint("host-", i)).Dial(ctx, m.id+":1883")
			},
			ClientID: id, SessionExpiry: uint32(i % 2 * 3600), Will: &mqtt.Will{Topic: "will/" + id, QoS: 1},
		})
		if err == nil {
			select {
			case <-c.Done():
			case <-ctx.Done():
			}
			c.Abort()
		}
		b.locked(func() { b.counts[m]-- })
	}
}

// wantWills waits until every grace period is over, and compares the wills that were published.
func (b *balanced) wantWills(want ...string) {
	b.t.Helper()
	time.Sleep(40 * time.Second)
	watcher := mustDialDevice(b.t, b.World, b.nodes[0], "watcher")
	time.Sleep(time.Second)
	var got []string
	for len(watcher.got) > 0 {
		got = append(got, <-watcher.got)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		b.t.Errorf("the wills are %q, want %q", got, want)
	}
}

func (b *balanced) rebalance() (op view.Operation, moved int) {
	b.t.Helper()
	b.locked(func() { b.dials = 0 })
	n := b.running(b.nodes[0])
	op, err := n.RebalanceClients(b.t.Context(), view.RebalanceClients{}, false)
	for ; err == nil && op.State == "running"; time.Sleep(time.Second) {
		all := n.OperationList(b.t.Context())
		op = all[slices.IndexFunc(all, func(o view.Operation) bool { return o.ID == op.ID })]
	}
	if err != nil {
		b.t.Fatal(err)
	}
	b.locked(func() { moved = b.dials })
	return op, moved
}

func TestOnlyAbsentDevicesLoseTheirWillsInARestart_I15(t *testing.T) {
	kill := func(w *World, m *machine) { w.Crash(false, 0, m) }
	for name, tc := range map[string]struct {
		end  func(*World, *machine)
		down time.Duration
	}{
		"stop": {(*World).Stop, 5 * time.Second},
		"kill": {kill, 5 * time.Second},
		// The devices return after a second, when the new process answers other nodes, but has no lease yet.
		"kill and quick start": {kill, 900 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 1, func(t *testing.T, o Options) {
				b := newBalanced(t, o, 24)
				b.locked(func() { b.pinned, b.absent[0], b.absent[1] = false, true, true })
				for _, m := range b.nodes {
					tc.end(b.World, m)
					time.Sleep(tc.down)
					b.Start(m)
					if err := b.WaitReady(); err != nil {
						t.Fatal(err)
					}
				}
				b.wantWills("will/device/0", "will/device/1")
			})
		})
	}
}

func TestRebalanceSpreadsTheClientsOrGivesUp(t *testing.T) {
	bubble(t, 1, func(t *testing.T, o Options) {
		b := newBalanced(t, o, 90)
		if op, moved := b.rebalance(); op.State != "failed" || !strings.Contains(op.Error+op.Progress, "source address") || moved > 9 {
			t.Errorf("with a balancer that chooses by source, %d clients have moved: %+v", moved, op)
		}
		b.locked(func() { b.pinned = false })
		if op, moved := b.rebalance(); op.State != "done" || moved > 40 {
			t.Errorf("%d clients have moved: %+v", moved, op)
		}
		for _, n := range b.running(b.nodes[0]).Status(t.Context()).Nodes {
			if n.Clients < 27 || n.Clients > 33 {
				t.Errorf("%s has %d of 90 clients", n.ID, n.Clients)
			}
		}
		b.wantWills()
	})
}
