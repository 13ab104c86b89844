package streamload

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	ackTimeoutS   = 2
	deliveryLimit = 3
	hashTopic     = "hash_topic"
)

func (l *Load) workQueue(dead bool) view.QueueRef {
	return view.QueueRef{Name: l.name("work"), Filter: l.topic(jobs, "#"), Dead: dead}
}

// orderedGroup is never rewound, so that nothing excuses a missing or repeated message.
func (l *Load) orderedGroup() view.QueueRef {
	return view.QueueRef{Name: l.name("ordered"), Filter: l.topic(readings, "#")}
}

func (l *Load) rewoundGroup() view.QueueRef {
	return view.QueueRef{Name: l.name("rewound"), Filter: l.topic(jobs, "#")}
}

// declareWork creates the work queue and its workers.
func (c *client) declareWork(ctx context.Context) error {
	ref := c.workQueue(false)
	c.addWorker("worker", ref, worker{online: 8 * time.Second, mishaps: []string{skip}})
	c.addWorker("clean-worker", ref, worker{conn: mqttc.Options{Clean: true, Version: mqtt.V311}, online: 8 * time.Second})
	c.addWorker("hanging", ref, worker{conn: mqttc.Options{Clean: true}, online: time.Hour, offline: 6 * time.Second, hangs: true})
	q := view.NewQueue{Strategy: []string{"round_robin", "sticky", hashTopic}[c.rng.IntN(3)], QueueOptions: view.QueueOptions{
		Prefetch: 2, AckTimeoutS: ackTimeoutS, DeliveryLimit: deliveryLimit, DeadLetterExpired: true,
	}}
	return c.declareQueue(ctx, ref, q, 0)
}

// declareGroups creates the consumer groups and their workers. It first publishes some messages, so that it matters
// where a group starts.
func (c *client) declareGroups(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.opt.Patience)
	defer cancel()
	once, stop := context.WithCancel(ctx)
	stop()
	c.publishers[0].run(ctx, once)
	starts := []int64{checker.Earliest, checker.Latest, time.Now().UnixMilli() * millisecond}
	c.publishers[1].run(ctx, once)

	q := view.NewQueue{Stream: c.name(long), Strategy: hashTopic, QueueOptions: view.QueueOptions{Prefetch: 2}}
	c.addWorker("replayer", c.rewoundGroup(), worker{conn: mqttc.Options{Clean: true}, online: time.Hour})
	if err := c.declareQueue(ctx, c.rewoundGroup(), q, starts[c.rng.IntN(len(starts))]); err != nil {
		return err
	}
	mishaps := []string{crash}
	if q.Prefetch = 4; c.rng.IntN(3) > 0 {
		q.AckTimeoutS, q.RetryDelayS, mishaps = ackTimeoutS, 1+c.rng.Uint32N(2), []string{crash, skip}
	}
	for i, conn := range []mqttc.Options{{}, {Clean: true}, {Clean: true, Version: mqtt.V311}} {
		c.addWorker(fmt.Sprint("member-", i), c.orderedGroup(), worker{conn: conn, online: 4 * time.Second, offline: time.Second, mishaps: mishaps})
	}
	return c.declareQueue(ctx, c.orderedGroup(), q, starts[c.rng.IntN(len(starts))])
}

// declareQueue creates a queue or, if q names a stream, a group that starts at from.
func (c *client) declareQueue(ctx context.Context, ref view.QueueRef, q view.NewQueue, from int64) error {
	rules := checker.QueueRules{
		Prefetch: int(q.Prefetch), AckTimeout: q.AckTimeoutS, HashTopic: q.Strategy == hashTopic, DeadLetterRejected: q.Options(nil).DeadLetterRejected,
	}
	rules.Explicit, rules.Keyed = q.ExplicitAck, q.OrderKey != ""
	rules.AcrossTopics, rules.Prompt = rules.Keyed && c.opt.AcrossTopics, c.opt.Prompt
	rules.KeyLevel, _ = strconv.Atoi(q.OrderKey) // 0 stands for the whole topic
	if q.AckTimeoutS != 0 {
		rules.RetryDelay = cmp.Or(q.RetryDelayS, 1)
	}
	e := checker.Event{
		Kind: checker.QueueCreated, T: c.opt.Now(), Topic: ref.Filter, Count: q.DeliveryLimit, Clean: c == c.backfiller,
		Stream: &checker.StreamFields{Name: q.Stream, Queue: ref.Name, From: from, Dedup: true, Rules: &rules},
	}
	if q.Name, q.Filter, q.Partitions = ref.Name, ref.Filter, cmp.Or(q.Partitions, 1+c.rng.IntN(2)); q.Stream == "" {
		q.DedupWindowS = wholeRunS
	} else {
		q.From = startOf(e.Stream)
	}
	if err := c.insist(ctx, func(ctx context.Context, a Admin) error { return errorOf(a.DeclareQueue(ctx, q)) }); err != nil {
		return fmt.Errorf("declare queue %s: %w", q.Name, err)
	}
	e.End = c.opt.Now()
	c.record(e)
	return nil
}

// startOf formats the offset at which a group starts.
func startOf(f *checker.StreamFields) string {
	var positions []string
	for partition := range len(f.Positions) {
		positions = append(positions, fmt.Sprintf("%d:%d", partition, f.Positions[partition]))
	}
	names := map[int64]string{checker.Earliest: "earliest", checker.Latest: "latest"}
	return cmp.Or(strings.Join(positions, ","), names[f.From], fmt.Sprint(f.From))
}

// rewind now and then moves a group back to a recent time or position. Any of its requests may fail.
func (c *client) rewind(ctx context.Context) {
	for ref := c.rewoundGroup(); c.pause(ctx, 4*time.Second); {
		e := checker.Event{Kind: checker.Rewound, T: c.opt.Now(), Stream: &checker.StreamFields{Queue: ref.Name}}
		if times := c.publishTimes(); len(times) > 0 && c.rng.IntN(2) == 0 {
			e.Stream.From = times[max(0, len(times)-32)]
		} else {
			e.Stream.Positions = c.recentPositions()
		}
		err := c.ask(ctx, func(ctx context.Context, a Admin) error {
			return errorOf(a.RewindGroup(ctx, ref.Name, ref.Filter, startOf(e.Stream)))
		})
		if err == nil {
			e.End = c.opt.Now()
		} else {
			e.Err = err.Error()
		}
		c.record(e)
	}
}

// recentPositions returns a position shortly before the latest read in each partition of the long stream.
func (l *Load) recentPositions() map[int]uint64 {
	const back = 5
	positions, name := map[int]uint64{}, l.name(long)
	for partition := range l.partitions {
		positions[partition] = 1
	}
	for _, e := range l.history() {
		if e.Kind == checker.Replayed && e.Stream.Name == name && e.Stream.Position > back {
			positions[e.Stream.Partition] = e.Stream.Position - back
		}
	}
	return positions
}
