package streamload

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// reader is one subscription to a stream.
type reader struct {
	*client
	stream, filter string
	from           int64
	partition      int // with position, the start for checker.Exact
	position       uint64
	clean          bool
	// online and offline are how long a persistent reader stays on a node, and how long it is away afterwards.
	online, offline time.Duration

	askedAt    int64 // when it sent its first SUBSCRIBE
	subscribed bool
}

// roam moves a persistent reader between the nodes.
func (r *reader) roam(ctx context.Context) {
	for more := true; more; more = r.pause(ctx, r.offline) {
		r.visit(ctx, r.about(r.online))
	}
}

// follow keeps a persistent reader connected.
func (r *reader) follow(ctx context.Context) {
	for more := true; more; more = r.pause(ctx, retryDelay) {
		r.visit(ctx, time.Hour)
	}
}

// visit reads on one connection. In half of the cases, the reader acknowledges nothing in the last third of the time.
func (r *reader) visit(ctx context.Context, d time.Duration) {
	turn := make(chan struct{}, 1) // keeps a PUBACK from following the DISCONNECT
	var mute atomic.Bool
	conn := r.connect(ctx, mqttc.Options{Clean: r.clean, ManualAck: true, ReceiveMaximum: 16}, func(mc *mqttc.Client, e checker.Event) {
		e.Kind, e.Stream.Name = checker.Replayed, r.stream
		if e.Topic == "$SYS/streams/"+r.stream+"/gap" {
			e.Kind, e.Err = checker.GapTold, ""
			r.record(e)
			return
		}
		turn <- struct{}{}
		if !mute.Load() {
			r.acknowledge(mc, &e)
		}
		<-turn
		r.record(e)
	})
	if conn == nil {
		return
	}
	defer conn.drop()
	if (!r.subscribed || r.rng.IntN(2) == 0) && !r.subscribe(ctx, conn) {
		return
	}
	conn.stay(ctx, d*2/3)
	mute.Store(r.rng.IntN(2) == 0)
	conn.stay(ctx, d/3)
	turn <- struct{}{}
	mute.Store(true)
	<-turn
	if r.rng.IntN(3) > 0 && conn.Disconnect(ctx, mqtt.Success) == nil && conn.eof.Load() {
		r.record(checker.Event{Kind: checker.ReaderLeft, Client: r.id, Conn: conn.number, Stream: &checker.StreamFields{}})
	}
}

// subscribe gives the offset in either of its two forms. A repeated SUBSCRIBE must not move the reader.
func (r *reader) subscribe(ctx context.Context, conn *connection) bool {
	offset, ok := map[int64]string{checker.Earliest: "earliest", checker.Latest: "latest"}[r.from]
	if r.from == checker.Exact {
		offset = fmt.Sprintf("%d:%d", r.partition, r.position)
	} else if !ok {
		offset = fmt.Sprint(r.from)
	}
	filter, props := "$stream/"+r.stream, []mqtt.UserProperty{{Key: "stream-offset", Value: offset}}
	if r.clean && r.rng.IntN(2) == 0 {
		filter, props = filter+"@"+offset, nil
	}
	if r.filter != "#" {
		filter += "/" + r.filter
	}
	if r.askedAt == 0 {
		r.askedAt = r.opt.Now()
	}
	if conn.subscribe(ctx, filter, 1, props...) != nil {
		return false
	}
	if !r.subscribed {
		r.subscribed = true
		r.record(checker.Event{
			Kind: checker.ReaderStarted, T: r.askedAt, End: r.opt.Now(), Client: r.id, Topic: r.filter,
			Stream: &checker.StreamFields{Name: r.stream, From: r.from, Partition: r.partition, Position: r.position},
		})
	}
	return true
}

// browse runs one clean reader after another, each from the end of the long stream or from a recent time.
// Some are followed by a guest of revisit.
func (c *client) browse(ctx context.Context) {
	for c.pause(ctx, time.Second) {
		c.rounds++
		r := &reader{client: c.newClient(fmt.Sprint("guest-", c.rounds)), stream: c.name(long), filter: "#", from: checker.Latest, clean: true}
		if times := c.publishTimes(); c.rounds%3 != 0 && len(times) > 0 {
			r.from = times[max(0, len(times)-1-c.rng.IntN(16))] + c.rng.Int64N(2)*millisecond
		}
		r.visit(ctx, c.about(2*time.Second))
		if c.rounds%2 == 0 {
			c.revisit(ctx)
		}
	}
}

// revisit runs a clean reader from the time or the position of any earlier delivery, which retention may have removed.
func (c *client) revisit(ctx context.Context) {
	stream := c.name([]string{short, short, long}[c.rng.IntN(3)])
	var seen []*checker.StreamFields
	for _, e := range c.history() {
		if e.Kind == checker.Replayed && e.Stream.Name == stream {
			seen = append(seen, e.Stream)
		}
	}
	if len(seen) == 0 {
		return
	}
	at := seen[c.rng.IntN(len(seen))]
	r := &reader{client: c.newClient(fmt.Sprint("returner-", c.rounds)), stream: stream, filter: "#", from: at.Time, clean: true}
	if c.rng.IntN(2) == 0 {
		r.from, r.partition, r.position = checker.Exact, at.Partition, at.Position
	}
	r.visit(ctx, c.about(time.Second))
}

// publishTimes returns the broker's time for each delivery from the long stream so far.
func (l *Load) publishTimes() (times []int64) {
	name := l.name(long)
	for _, e := range l.history() {
		if e.Kind == checker.Replayed && e.Stream.Name == name {
			times = append(times, e.Stream.Time)
		}
	}
	return times
}
