package failover

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	retryInterval = 250 * time.Millisecond
	queuedSize    = 50_000
)

// needDiskSpace allows for four replicas and their Raft logs, for a second copy in a site that catches up by
// snapshot, and for limits.disk_free_min.
func needDiskSpace(t *testing.T, megabytes int) {
	const maxLogs = 2700 // the megabytes that eight shards keep before they truncate their logs
	var fs syscall.Statfs_t
	noError(t, syscall.Statfs(os.TempDir(), &fs))
	if free, need := int(fs.Bavail*uint64(fs.Bsize)/1e6), 6*megabytes+4*min(megabytes, maxLogs)+2000; free < need {
		t.Fatalf("%s has %d MB free and needs %d: lower FLOTILLA_SITE_MB or set TMPDIR", os.TempDir(), free, need)
	}
}

// offlineQueues are one offline session in each shard, with count numbered QoS 2 messages each.
type offlineQueues struct {
	ids   []string
	count int
}

// queueMessages spreads incompressible data over new sessions. Each gets at least one message.
func (c *twoSites) queueMessages(at *harness.Node, megabytes int) offlineQueues {
	q := offlineQueues{count: max(1, megabytes*(1e6/queuedSize)/len(c.shards))}
	var publishers []*mqttc.Client
	var acked, rejected atomic.Int64
	for _, shard := range c.shards {
		id := shard.ClientID("")
		subscriber := c.connect(c.options(at, id))
		_, err := subscriber.Subscribe(c.t.Context(), mqtt.SubscribeFilter{Filter: "queued/" + id, QoS: 2})
		noError(c.t, errors.Join(err, subscriber.Disconnect(c.t.Context(), mqtt.Success)))
		o := c.options(at, shard.ClientID(""))
		o.Window = 32
		o.OnAck = func(_ *mqttc.Client, a mqttc.Ack) {
			if a.Code != mqtt.Success {
				rejected.Add(1)
			}
			acked.Add(1)
		}
		q.ids, publishers = append(q.ids, id), append(publishers, c.connect(o))
	}
	random, payload := rand.NewChaCha8([32]byte{}), make([]byte, queuedSize)
	for n := range uint64(q.count) {
		for i, publisher := range publishers {
			_, _ = random.Read(payload) // It never fails.
			binary.BigEndian.PutUint64(payload, n)
			_, err := publisher.Send(c.t.Context(), &mqtt.Publish{Topic: []byte("queued/" + q.ids[i]), Payload: payload, QoS: 2}, n)
			noError(c.t, err)
		}
	}
	harness.Wait(c.t, sitePatience, "the queued messages to be acknowledged", func(context.Context) error {
		if missing := int64(q.count*len(q.ids)) - acked.Load(); missing > 0 {
			return fmt.Errorf("%d are not", missing)
		}
		return nil
	})
	if n := rejected.Load(); n > 0 {
		c.t.Fatalf("%d messages were not queued", n)
	}
	return q
}

// checkQueued receives all messages. One more message then shows that the subscription exists, and that no
// duplicate follows.
func (c *twoSites) checkQueued(at *harness.Node, q offlineQueues) {
	counters := make([]device.Counter, len(q.ids))
	var clients []*mqttc.Client
	for i, id := range q.ids {
		o := c.options(at, id)
		o.ReceiveMaximum, o.OnMessage = 64, func(_ *mqttc.Client, p *mqtt.Publish) { counters[i].Take(p) }
		clients = append(clients, c.connect(o))
		if !clients[i].SessionPresent() {
			c.t.Fatalf("the session %s is lost", id)
		}
	}
	last := binary.BigEndian.AppendUint64(nil, uint64(q.count))
	for i, id := range q.ids {
		counters[i].Expect(c.t, id, q.count, sitePatience)
		_, err := clients[i].Send(c.t.Context(), &mqtt.Publish{Topic: []byte("queued/" + id), Payload: last, QoS: 2}, 0)
		noError(c.t, err)
	}
	for i, id := range q.ids {
		counters[i].Expect(c.t, id, q.count+1, sitePatience)
		if n := counters[i].Dups.Load(); n > 0 {
			c.t.Errorf("%s received %d QoS 2 messages twice", id, n)
		}
		_ = clients[i].Close()
	}
}

func (c *twoSites) useUser(ctx context.Context, name string, at *harness.Node) error {
	o := c.options(at, name)
	o.Username = name
	client, err := mqttc.Dial(ctx, o)
	if err == nil {
		_ = client.Close()
	}
	return err
}

func (c *twoSites) useKey(ctx context.Context, name string, at *harness.Node) error {
	_, err := c.run(ctx, at, "node", "ls", "--token-file", name+".key")
	return err
}

// grant adds a user and an API key, and uses both on every node, which may then cache them.
func (c *twoSites) grant(name string) {
	c.mustRun(c.Nodes[0], "user", "add", name, "--password-file", "password")
	c.write(name+".key", c.mustRun(c.Nodes[0], "apikey", "add", name, "--role", "admin"))
	for _, n := range c.stores {
		harness.WaitSlowly(c.t, sitePatience, n.ID+" to accept "+name, func(ctx context.Context) error {
			return errors.Join(c.useUser(ctx, name, n), c.useKey(ctx, name, n))
		})
	}
}

func (c *twoSites) revoke(name string, at *harness.Node) {
	kinds := []string{"user", "apikey"}
	harness.Together(c.t, len(kinds), func(i int) error {
		_, err := c.run(c.t.Context(), at, kinds[i], "rm", name, "--yes")
		return err
	})
}

// checkRevoked waits for an explicit denial, because any other error says nothing about the credentials.
func (c *twoSites) checkRevoked(name string, nodes []*harness.Node) {
	uses := map[string]func(context.Context, string, *harness.Node) error{"user": c.useUser, "API key": c.useKey}
	for _, n := range nodes {
		for kind, use := range uses {
			harness.WaitSlowly(c.t, sitePatience, n.ID+" to deny the deleted "+kind, func(ctx context.Context) error {
				err := use(ctx, name, n)
				if err == nil {
					c.t.Errorf("%s accepts the deleted %s %s", n.ID, kind, name)
				} else if isDenial(err) {
					return nil
				}
				return err
			})
		}
	}
}

func isDenial(err error) bool {
	const permissionDenied = 3
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode() == permissionDenied
	}
	refused, ok := errors.AsType[*mqttc.RefusedError](err)
	return ok && (refused.Code == mqtt.BadUserNameOrPassword || refused.Code == mqtt.NotAuthorized)
}

func (c *twoSites) connectToAllShards(s *site) (clients []*mqttc.Client) {
	for i, shard := range c.shards {
		clients = append(clients, c.connect(c.options(s.nodes[i%len(s.nodes)], shard.ClientID(""))))
	}
	return clients
}

// expectNoAcknowledgement keeps requesting commits in every group of a site until stop is called, and fails the test
// if a request succeeds. The clients have connected before the cut.
func (c *twoSites) expectNoAcknowledgement(s *site, clients []*mqttc.Client) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	try := func(what string, acknowledged func() bool) {
		running.Go(func() {
			for ; ctx.Err() == nil; harness.Pause(ctx, time.Second) {
				if acknowledged() {
					c.t.Errorf("site %s acknowledged %s alone", s.name, what)
					return
				}
			}
		})
	}
	for _, client := range clients {
		try("a retained message", func() bool {
			ack, err := client.Publish(ctx, &mqtt.Publish{Topic: []byte(client.ClientID()), Payload: []byte("alone"), QoS: 1, Retain: true})
			return err == nil && ack.Code < 0x80
		})
	}
	for _, n := range s.nodes {
		try("a new API key", func() bool {
			_, err := c.run(ctx, n, "apikey", "add", fmt.Sprintf("alone-%d", rand.Uint32()), "--role", "admin")
			return err == nil
		})
		for _, shard := range c.shards {
			try("a new session", func() bool {
				client, err := mqttc.Dial(ctx, c.options(n, shard.ClientID("")))
				if err == nil {
					_ = client.Close()
				}
				return err == nil
			})
		}
	}
	return func() {
		cancel()
		running.Wait()
	}
}
