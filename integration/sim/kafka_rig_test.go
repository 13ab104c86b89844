package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	kafkaPort       = ":9092"
	kafkaBalancer   = "balancer" + kafkaPort
	kafkaStream     = "plant"
	kafkaGroup      = "analytics"
	kafkaPartitions = 4
	// kafkaTopics is the number of MQTT topics, which is enough to reach every partition.
	kafkaTopics = 16
	// kafkaPatience covers a member's session timeout of 45 s, which a group may have to wait for.
	kafkaPatience = 2 * time.Minute
)

// kafkaRig is a cluster with Kafka listeners behind one address, and the record of what its clients were told.
type kafkaRig struct {
	t *testing.T
	// world is replaced by a restore, which the clients survive.
	world atomic.Pointer[World]
	// running ends before the cluster does.
	running context.Context
	clients sync.WaitGroup
	sent    atomic.Int64

	mu        sync.Mutex
	acked     []string               // guarded by mu: the payloads that got a PUBACK
	meaning   map[kafkaPlace]string  // guarded by mu: the payload that each offset had when it was first read
	committed [kafkaPartitions]int64 // guarded by mu: the highest answered commits
}

type kafkaPlace struct {
	partition int32
	offset    int64
}

// newKafkaRig forms a cluster and creates the stream.
func newKafkaRig(t *testing.T, o Options) *kafkaRig {
	configure := o.Configure
	o.Configure = func(cfg *cluster.Config) {
		host, _, _ := net.SplitHostPort(cfg.MQTTAddr)
		cfg.Listeners = []transport.ClientConfig{{Name: "kafka", Protocol: transport.ProtocolKafka, Addr: host + kafkaPort}}
		cfg.Advertise = map[string]string{"kafka": kafkaBalancer}
		if configure != nil {
			configure(cfg)
		}
	}
	running, stop := context.WithCancel(context.Background())
	r := &kafkaRig{t: t, running: running, meaning: map[kafkaPlace]string{}}
	r.world.Store(formed(t, o))
	t.Cleanup(func() {
		stop()
		r.clients.Wait()
		r.w().Close(false)
		if _, err := r.w().Verdict(); err != nil {
			t.Error(err)
		}
	})
	r.createStream()
	return r
}

// productionTiming replaces the short timeouts of the simulation with the defaults.
func productionTiming(cfg *cluster.Config) {
	defaults := cluster.DefaultConfig()
	cfg.Raft.Heartbeat, cfg.Lease = defaults.Raft.Heartbeat, defaults.Lease
	cfg.Membership.StableFor = time.Hour
}

func (r *kafkaRig) w() *World { return r.world.Load() }

// await fails the test unless lack returns nil in time.
func (r *kafkaRig) await(what string, lack func() error) {
	r.t.Helper()
	if err := r.w().until(kafkaPatience, lack); err != nil {
		r.t.Fatalf("%s: %v", what, err)
	}
}

func (r *kafkaRig) createStream() {
	r.await("create the stream", func() error {
		in := view.NewStream{Name: kafkaStream, Filter: "plant/#", Partitions: kafkaPartitions}
		_, err := r.w().runningNodes()[0].CreateStream(r.running, in)
		return err
	})
}

// coordinator returns the node that has the group's session.
func (r *kafkaRig) coordinator(group string) (m *machine) {
	r.await("find the coordinator", func() error {
		s, _, err := r.w().runningNodes()[0].Session(r.running, router.KafkaGroupPrefix+group, false)
		i := slices.IndexFunc(r.w().nodes, func(m *machine) bool { return s.Owner != nil && m.id == *s.Owner })
		if err != nil || i < 0 {
			return errors.Join(err, errors.New("the session has no owner"))
		}
		m = r.w().nodes[i]
		return nil
	})
	return m
}

// dial is the load balancer. It tries the preferred node, and then the others in random order.
func (r *kafkaRig) dial(ctx context.Context, host, port string, preferred *machine) (net.Conn, error) {
	w := r.w()
	nodes := slices.Clone(w.nodes)
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	if preferred != nil {
		nodes = slices.Insert(nodes, 0, preferred)
	}
	for _, m := range nodes {
		if w.running(m) == nil {
			continue
		}
		w.Hub.SetDelay(host, m.id, linkDelay, linkDelay)
		w.Hub.SetDelay(m.id, host, linkDelay, linkDelay)
		attempt, cancel := context.WithTimeout(ctx, time.Second)
		nc, err := w.Hub.Node(host).Dial(attempt, m.id+port)
		cancel()
		if err == nil {
			return nc, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errDead}
}

// client returns a franz-go client with its default timeouts.
func (r *kafkaRig) client(name string, preferred *machine, opts ...kgo.Opt) *kgo.Client {
	opts = append(opts, kgo.SeedBrokers(kafkaBalancer), kgo.ClientID(name), kgo.WithContext(r.running),
		kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr != kafkaBalancer {
				r.t.Errorf("%s was sent to %s", name, addr)
			}
			return r.dial(ctx, "host-"+name, kafkaPort, preferred)
		}))
	if os.Getenv("FLOTILLA_SIM_LOG") != "" {
		prefix := func() string { return time.Now().Format("15:04:05.000 ") + name + " " }
		opts = append(opts, kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelInfo, prefix)))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(cl.CloseAllowingRebalance)
	return cl
}

// publish sends messages at QoS 1 until so many are acknowledged or ctx ends. It never repeats a payload.
func (r *kafkaRig) publish(ctx context.Context, count int, pace time.Duration) {
	var mc *mqttc.Client
	for ; count > 0 && ctx.Err() == nil; time.Sleep(pace) {
		attempt, cancel := context.WithTimeout(ctx, dialLimit)
		if mc == nil {
			mc, _ = mqttc.Dial(attempt, mqttc.Options{ // the next round tries again
				ClientID: fmt.Sprint("device-", r.sent.Load()), Clean: true,
				Dial: func(ctx context.Context, _ string) (net.Conn, error) { return r.dial(ctx, "host-device", ":1883", nil) },
			})
		}
		if n := r.sent.Add(1); mc != nil {
			p := &mqtt.Publish{Topic: fmt.Append(nil, "plant/", n%kafkaTopics), Payload: fmt.Append(nil, "m", n), QoS: 1}
			if ack, err := mc.Publish(attempt, p); err != nil {
				mc.Abort()
				mc = nil
			} else if !ack.Code.Failed() {
				count--
				r.mu.Lock()
				r.acked = append(r.acked, string(p.Payload))
				r.mu.Unlock()
			}
		}
		cancel()
	}
	if mc != nil {
		mc.Abort()
	}
}

// publishSteadily publishes in the background until stop is called.
func (r *kafkaRig) publishSteadily() (stop func()) {
	ctx, cancel := context.WithCancel(r.running)
	done := make(chan struct{})
	r.clients.Go(func() {
		defer close(done)
		r.publish(ctx, 1<<30, 50*time.Millisecond)
	})
	return func() { cancel(); <-done }
}

// kafkaReader is what a group, or a consumer without one, has read. The rig's mutex guards it.
type kafkaReader struct {
	payloads map[string]bool
	repeats  int
	next     [kafkaPartitions]int64
	// handled is when the poll returned whose records of each partition were last committed.
	handled [kafkaPartitions]time.Time
}

func newKafkaReader() *kafkaReader { return &kafkaReader{payloads: map[string]bool{}} }

// take records a poll, and checks that each offset has the message that it always had.
func (r *kafkaRig) take(into *kafkaReader, fetches kgo.Fetches) {
	fetches.EachError(func(_ string, partition int32, err error) {
		var code *kerr.Error
		var group *kgo.ErrGroupSession
		if errors.As(err, &code) && !code.Retriable && !errors.As(err, &group) {
			r.t.Errorf("a fault gave the consumer of partition %d a permanent error: %v", partition, err)
		}
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	fetches.EachRecord(func(rec *kgo.Record) {
		at, payload := kafkaPlace{rec.Partition, rec.Offset}, string(rec.Value)
		if first, ok := r.meaning[at]; ok && first != payload {
			r.t.Errorf("offset %d of partition %d was %s, and is %s", at.offset, at.partition, first, payload)
		}
		if into.payloads[payload] {
			into.repeats++
		}
		r.meaning[at], into.payloads[payload], into.next[rec.Partition] = payload, true, rec.Offset+1
	})
}

// join adds a member to the group. It commits after each poll, and calls answered after each successful commit.
func (r *kafkaRig) join(group *kafkaReader, name string, preferred *machine, answered func()) {
	cl := r.client(name, preferred, kgo.ConsumerGroup(kafkaGroup), kgo.ConsumeTopics(kafkaStream),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.Balancers(kgo.RoundRobinBalancer()),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	r.clients.Go(func() {
		for ; r.running.Err() == nil && !r.t.Failed(); cl.AllowRebalance() {
			fetches := cl.PollFetches(r.running)
			if fetches.IsClientClosed() {
				return
			}
			polled := time.Now()
			r.take(group, fetches)
			if fetches.NumRecords() == 0 || cl.CommitRecords(r.running, fetches.Records()...) != nil {
				continue
			}
			r.mu.Lock()
			fetches.EachRecord(func(rec *kgo.Record) {
				r.committed[rec.Partition] = max(r.committed[rec.Partition], rec.Offset+1)
				group.handled[rec.Partition] = polled
			})
			r.mu.Unlock()
			if answered != nil {
				answered()
			}
		}
	})
}

// missing names the acknowledged messages, from the given one on, that a reader has not seen.
func (r *kafkaRig) missing(reader *kafkaReader, from int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	lost := slices.DeleteFunc(slices.Clone(r.acked[from:]), func(p string) bool { return reader.payloads[p] })
	if len(lost) > 0 {
		return fmt.Errorf("%d of %d acknowledged messages are missing, the first is %s", len(lost), len(r.acked)-from, lost[0])
	}
	return nil
}

// awaitProgress waits until the group has read and committed messages of every partition from now on.
func (r *kafkaRig) awaitProgress(group *kafkaReader) {
	r.t.Helper()
	since := time.Now().Add(10 * linkDelay) // a response may be on its way
	r.await("the group reads and commits", func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		if p := slices.IndexFunc(group.handled[:], since.After); p >= 0 {
			return fmt.Errorf("nothing of partition %d", p)
		}
		return nil
	})
}

// awaitMembers waits until the group is stable with so many members.
func (r *kafkaRig) awaitMembers(cl *kgo.Client, want int) {
	r.t.Helper()
	r.await("the group is stable", func() error {
		res, err := (&kmsg.DescribeGroupsRequest{Groups: []string{kafkaGroup}}).RequestWith(r.running, cl)
		if err == nil && (len(res.Groups) != 1 || res.Groups[0].State != "Stable" || len(res.Groups[0].Members) != want) {
			err = fmt.Errorf("it is %+v, want %d members", res.Groups, want)
		}
		return err
	})
}

// offsets sends one OffsetFetch, without the client's retries. A partition without a commit has -1.
func (r *kafkaRig) offsets(cl *kgo.Client, group string) (offsets [kafkaPartitions]int64, err error) {
	ctx, cancel := context.WithTimeout(r.running, dialLimit)
	defer cancel()
	req := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: kafkaStream}}}
	for p := range int32(kafkaPartitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	res, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
	if err != nil {
		return offsets, err
	}
	err = kerr.ErrorForCode(res.ErrorCode)
	for _, topic := range res.Topics {
		for _, p := range topic.Partitions {
			offsets[p.Partition], err = p.Offset, errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return offsets, err
}

// audit checks that the group's offsets include each commit that was answered before the request.
// It returns an error if it gets no answer.
func (r *kafkaRig) audit(cl *kgo.Client) error {
	r.mu.Lock()
	answered := r.committed
	r.mu.Unlock()
	got, err := r.offsets(cl, kafkaGroup)
	for p, want := range answered {
		if err == nil && want > 0 && got[p] < want {
			r.w().Failf("partition %d has the offset %d after a commit of %d was answered", p, got[p], want)
		}
	}
	return err
}

// auditSteadily audits at every node until the test ends.
func (r *kafkaRig) auditSteadily() {
	for _, m := range r.w().nodes {
		cl := r.client("auditor-"+m.id, m)
		r.clients.Go(func() {
			for ; r.running.Err() == nil; time.Sleep(300 * time.Millisecond) {
				_ = r.audit(cl) // a fault may prevent the answer
			}
		})
	}
}

// readOn lets a new client without a group go on at the reader's own offsets. It must get all acknowledged
// messages from the given one on.
func (r *kafkaRig) readOn(reader *kafkaReader, from int) {
	r.t.Helper()
	start := map[int32]kgo.Offset{}
	for p, next := range reader.next {
		start[int32(p)] = kgo.NewOffset().At(next)
	}
	cl := r.client("keeper", nil, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{kafkaStream: start}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(r.running, kafkaPatience)
	defer cancel()
	for r.missing(reader, from) != nil && ctx.Err() == nil && !r.t.Failed() {
		r.take(reader, cl.PollFetches(ctx))
	}
	if err := r.missing(reader, from); err != nil {
		r.t.Fatalf("a consumer that keeps its own offsets: %v", err)
	}
}
