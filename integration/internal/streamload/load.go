package streamload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// Options configure a workload.
type Options struct {
	// Name starts the names of its clients, streams and queues, and is the first level of its topics.
	Name string
	Seed uint64
	// Pace is the average time between two bursts of a publisher.
	Pace time.Duration
	// Patience bounds each wait for a healthy cluster.
	Patience time.Duration
	// Now is the clock of the history.
	Now func() int64
	// AcrossTopics retains some jobs of the queue with an order key, and requires the order of a key across its
	// topics. It needs feature level 26.
	AcrossTopics bool
	// Prompt requires that an answer counts if it was sent in time. It needs simulated time.
	Prompt bool
	// Username and Password are the login of all clients, if they need one.
	Username, Password string
}

// Cluster is how the workload reaches the nodes.
type Cluster struct {
	Nodes []string
	Dial  func(ctx context.Context, node string) (net.Conn, error)
	// Admin calls a function with the admin API of a node.
	Admin func(ctx context.Context, node string, call func(context.Context, Admin) error) error
}

// Load is a running workload.
type Load struct {
	opt     Options
	cluster Cluster

	publishers                                       []*publisher
	readers                                          []*reader
	operator, backfiller, listener, guests, rewinder *client
	workers                                          []*worker
	partitions                                       int // of the long stream

	// latestTask is the latest delivery of the queue with explicit answers.
	latestTask atomic.Pointer[checker.Event]

	cancel, stopPublishing context.CancelFunc
	producers, consumers   sync.WaitGroup

	mu     sync.Mutex
	events []checker.Event // guarded by mu; only appended to
}

// Start creates the streams, the queues and the subscriptions in a healthy cluster, and starts the clients.
func Start(ctx context.Context, c Cluster, opt Options) (*Load, error) {
	l := &Load{opt: opt, cluster: c}
	l.operator, l.backfiller, l.listener = l.newClient("operator"), l.newClient("backfiller"), l.newClient("listener")
	l.guests, l.rewinder = l.newClient("guests"), l.newClient("rewinder")
	l.publishers = []*publisher{
		{client: l.newClient("qos1"), qos: 1, pace: opt.Pace},
		{client: l.newClient("qos2"), qos: 2, pace: opt.Pace},
		{client: l.newClient("repeater"), qos: 1, pace: opt.Pace, repeats: true},
	}
	l.readers = []*reader{
		{client: l.newClient("roamer"), stream: l.name(long), filter: "#", online: 1500 * time.Millisecond, offline: 100 * time.Millisecond},
		{client: l.newClient("filtered"), stream: l.name(long), filter: l.topic(jobs, "+"), from: checker.Latest, online: 4 * time.Second, offline: time.Second},
		{client: l.newClient("sleeper"), stream: l.name(short), filter: "#", from: checker.Latest, online: time.Second, offline: 3 * shortAge},
	}
	if err := l.operator.declare(ctx); err != nil {
		return nil, err
	}
	if err := l.until(ctx, l.subscribeAll); err != nil {
		return nil, err
	}
	if err := l.operator.declareGroups(ctx); err != nil {
		return nil, err
	}
	if err := l.newClient("planner").declareTasks(ctx); err != nil {
		return nil, err
	}
	l.Resume(ctx, c)
	return l, nil
}

// subscribeAll creates the persistent subscriptions, so that they precede every message and every backup.
func (l *Load) subscribeAll(ctx context.Context) error {
	for _, r := range l.readers {
		if r.visit(ctx, 0); !r.subscribed {
			return fmt.Errorf("%s cannot subscribe", r.id)
		}
	}
	conn := l.listener.connect(ctx, mqttc.Options{}, nil)
	if conn == nil {
		return errors.New("no node accepts a connection")
	}
	defer conn.drop()
	return conn.subscribe(ctx, l.topic(reminders, "#"), 2)
}

// Resume starts the clients again after Stop, for example in a cluster that was restored from a backup.
func (l *Load) Resume(ctx context.Context, c Cluster) {
	ctx, cancel := context.WithCancel(ctx)
	publishing, stopPublishing := context.WithCancel(ctx)
	l.cluster, l.cancel, l.stopPublishing = c, cancel, stopPublishing
	for _, p := range l.publishers {
		l.producers.Go(func() { p.run(ctx, publishing) })
	}
	l.producers.Go(func() { l.operator.intervene(publishing) })
	l.producers.Go(func() { l.rewinder.rewind(publishing) })
	l.producers.Go(func() { l.backfiller.backfill(ctx, publishing) })
	for _, r := range l.readers {
		l.consumers.Go(func() {
			r.roam(publishing)
			r.follow(ctx)
		})
	}
	l.consumers.Go(func() { l.guests.browse(publishing) })
	l.consumers.Go(func() { l.listener.listen(ctx) })
	for _, w := range l.workers {
		l.consumers.Go(func() { w.run(ctx, publishing) })
	}
}

// Jumped notes that since the latest restore, the message at an offset has a position. Call it before Resume, for the
// jumps of each partition in ascending order.
func (l *Load) Jumped(stream string, partition int, offset, position uint64) {
	l.record(checker.Event{Kind: checker.Jumped, Stream: &checker.StreamFields{Name: stream, Partition: partition, Offset: offset, Position: position}})
}

// Stop disconnects all clients at once. It may be called repeatedly.
func (l *Load) Stop() {
	l.cancel()
	l.producers.Wait()
	l.consumers.Wait()
}

func (l *Load) name(role string) string { return l.opt.Name + "-" + role }

func (l *Load) topic(kind string, last any) string {
	return fmt.Sprintf("%s/%s/%v", l.opt.Name, kind, last)
}

func (l *Load) record(e checker.Event) {
	if e.T == 0 {
		e.T = l.opt.Now()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, e)
}

// history returns the events so far. The caller must not change them.
func (l *Load) history() []checker.Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.events)
}

// until calls try until it succeeds, and returns its last error when the patience is over.
func (l *Load) until(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, l.opt.Patience)
	defer cancel()
	var last error
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // an attempt that the deadline has interrupted hides the reason
			last = err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("after %v: %w", l.opt.Patience, last)
		case <-time.After(retryDelay):
		}
	}
}
