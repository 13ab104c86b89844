package failover

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// partialFault is a row of the matrix.
type partialFault struct {
	name string
	// inject applies the fault until ctx is done, and then removes it.
	inject func(ctx context.Context, c *cell)
	// link faults hit the link between the victim and its peer.
	link bool
	// mayExit allows a node to exit with a code that systemd restarts.
	mayExit bool
	// bulk adds 1.5 MB/s of load, and tmpfs gives each node a small volume.
	bulk, tmpfs bool
	// subackWait is how long a SUBACK on any node waits for the victim, which keeps its clients and so its routes.
	subackWait time.Duration
}

func partialFaults() []partialFault {
	return []partialFault{
		{name: "link-down", link: true, inject: linkRule(harness.Rule{StallIn: true, StallOut: true})},
		{name: "link-one-way", link: true, inject: linkRule(harness.Rule{StallIn: true})},
		{name: "link-flapping", link: true, inject: flapLink},
		{name: "link-lossy", link: true, inject: linkRule(harness.Rule{Loss: 0.2})},
		{name: "link-slow", link: true, bulk: true, inject: throttleLink},
		{name: "disk-slow", inject: diskOrder("slow 500ms")},
		{name: "disk-stalled", mayExit: true, inject: diskOrder(harness.DiskStall)},
		{name: "disk-full", mayExit: true, tmpfs: true, inject: fillDisk},
		{name: "cpu-starved", subackWait: 100 * time.Millisecond, inject: starveCPU},
	}
}

// background runs f until the returned function is called or the test ends.
func background(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	stop = func() { cancel(); wg.Wait() }
	t.Cleanup(stop)
	return stop
}

// setLink applies a rule to all connections of the link. "In" is the direction from the victim to its peer.
func (c *cell) setLink(r harness.Rule) {
	c.Proxies[slices.Index(c.Nodes, c.peer)].Set(c.victim.ID, r)
	r.StallIn, r.StallOut, r.In, r.Out = r.StallOut, r.StallIn, r.Out, r.In
	c.Proxies[slices.Index(c.Nodes, c.victim)].Set(c.peer.ID, r)
}

func linkRule(r harness.Rule) func(context.Context, *cell) {
	return func(ctx context.Context, c *cell) {
		c.setLink(r)
		<-ctx.Done()
		c.setLink(harness.Rule{})
	}
}

func flapLink(ctx context.Context, c *cell) {
	for ctx.Err() == nil {
		c.setLink(harness.Rule{StallIn: true, StallOut: true})
		harness.Pause(ctx, 2*time.Second)
		c.setLink(harness.Rule{})
		harness.Pause(ctx, 2*time.Second)
	}
}

func throttleLink(ctx context.Context, c *cell) {
	linkRule(harness.Rule{In: &harness.Bottleneck{BytesPerSecond: 1e6}, Out: &harness.Bottleneck{BytesPerSecond: 1e6}})(ctx, c)
}

func diskOrder(order string) func(context.Context, *cell) {
	return func(ctx context.Context, c *cell) {
		for _, n := range c.affected() {
			c.report(n.Disk(order))
		}
		<-ctx.Done()
		for _, n := range c.affected() {
			c.report(n.Disk(harness.DiskWell))
		}
	}
}

// mountVolumes puts each data directory on a tmpfs of its own.
func (c *cell) mountVolumes() {
	for _, n := range c.Nodes {
		volume := n.DataDir
		c.report(os.Mkdir(volume, 0o700))
		if err := syscall.Mount("tmpfs", volume, "tmpfs", 0, "size=512m"); err != nil {
			c.t.Skipf("mounting a tmpfs needs root: %v", err)
		}
		c.t.Cleanup(func() { c.report(syscall.Unmount(volume, syscall.MNT_DETACH)) })
		n.DataDir = filepath.Join(volume, "data")
	}
}

// fillDisk takes all free space of the victim's volume, including any that the node frees.
func fillDisk(ctx context.Context, c *cell) {
	f, err := os.Create(filepath.Join(filepath.Dir(c.victim.DataDir), "filler"))
	if err != nil {
		c.report(err)
		return
	}
	for block := make([]byte, 1<<20); ctx.Err() == nil && err == nil; {
		if _, err = f.Write(block); errors.Is(err, syscall.ENOSPC) {
			err = nil
			harness.Pause(ctx, 100*time.Millisecond)
		}
	}
	c.report(errors.Join(err, f.Close(), os.Remove(f.Name())))
}

// starveCPU lets the victim run for 5 ms in every 100 ms. If it runs for longer, so does the next pause.
func starveCPU(ctx context.Context, c *cell) {
	for ran := 5 * time.Millisecond; ctx.Err() == nil; {
		pid := c.victim.Pid()
		if pid == 0 {
			return // the supervisor reports it
		}
		c.report(syscall.Kill(pid, syscall.SIGSTOP))
		harness.Pause(ctx, min(19*ran, 250*time.Millisecond))
		resumed := time.Now()
		c.report(syscall.Kill(pid, syscall.SIGCONT))
		harness.Pause(ctx, 5*time.Millisecond)
		ran = time.Since(resumed)
	}
}

// bulkLoad sends 1.5 MB/s of random bytes through a shard that replicates over the link. The client starts on
// the victim's peer, and moves to the next ready node when it is disconnected.
func (c *cell) bulkLoad(ctx context.Context) {
	id, payload := c.shard.ClientID(""), make([]byte, 60_000)
	tick := time.NewTicker(40 * time.Millisecond)
	defer tick.Stop()
	for i := slices.Index(c.Nodes, c.peer); ctx.Err() == nil; i++ {
		harness.Pause(ctx, 100*time.Millisecond)
		n := c.Nodes[i%len(c.Nodes)]
		if n.Readyz(ctx) != nil {
			continue
		}
		client, err := mqttc.Dial(ctx, mqttc.Options{URL: n.MQTTAddr(), ClientID: id, SessionExpiry: 600,
			OnAck: func(_ *mqttc.Client, a mqttc.Ack) {
				if a.Code == mqtt.Success {
					c.bulkBytes.Add(int64(len(payload)))
				}
			}})
		if err != nil {
			continue
		}
		for _, err = client.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "bulk", QoS: 1}); err == nil && ctx.Err() == nil; <-tick.C {
			_, _ = rand.Read(payload) // it cannot fail
			_, err = client.Send(ctx, &mqtt.Publish{Topic: []byte("bulk"), QoS: 1, Payload: payload}, 0)
		}
		_ = client.Close() // it cannot fail
	}
}

// supervise restarts a node as the shipped systemd unit does.
func (c *cell) supervise(ctx context.Context, n *harness.Node) {
	unit, err := os.ReadFile("../../deploy/systemd/flotilla.service")
	c.report(err)
	final := regexp.MustCompile(`(?m)^RestartPreventExitStatus=(.*)$`).FindSubmatch(unit)
	for ; err == nil && ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
		if n.Running() {
			continue
		}
		const panicked = 2
		code := n.WaitExit(c.t, time.Second)
		restarted := code != 0 && !slices.Contains(strings.Fields(string(final[1])), strconv.Itoa(code))
		if !restarted || code == panicked || !c.fault.mayExit || !slices.Contains(c.affected(), n) {
			c.t.Errorf("%s exited with code %d (systemd would restart it: %v)", n.ID, code, restarted)
			c.abandoned.Store(true)
			return
		}
		harness.Pause(ctx, 2*time.Second) // RestartSec
		c.restarts.Add(1)
		c.report(n.Launch())
	}
}
