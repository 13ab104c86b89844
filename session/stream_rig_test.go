package session_test

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// streamBackend adds the stream "s" and delayed publishes to a fake node.
type streamBackend struct {
	*sessiontest.Node
	metrics *prometheus.Registry

	mu           sync.Mutex
	id           uint64 // 0 while the stream is deleted
	filter       string // "#" if empty
	partitions   [16][]session.Delivery
	removed      uint64 // by retention, from partition 0
	numbering    router.StreamNumbering
	hanging      int // the partitions below this one do not answer
	err          error
	wakes        []func()
	waiting      []context.Context // of each read that has found no stream
	openErr      error
	reads        int
	start        int64
	cursors      map[string]string // by client ID and filter
	saveTakes    time.Duration
	saves        int
	published    []string
	oldLevel     bool // the cluster has no extended readers
	losesCursors bool // SetCursor fails, as on a node that is cut off
}

func runStream(t *testing.T, fn func(*rig, *streamBackend)) {
	run(t, func(r *rig) {
		b := &streamBackend{Node: r.nodes[0], metrics: prometheus.NewRegistry(), id: 1, cursors: map[string]string{}}
		b.Server = session.NewServer(session.DefaultConfig(), session.Backend{Sessions: b, Publisher: b, Inbox: b, Retained: b}, nil, b.metrics)
		fn(r, b)
	})
}

// change runs fn under the lock, and wakes the readers.
func (b *streamBackend) change(fn func()) {
	settle()
	b.mu.Lock()
	fn()
	wakes := b.wakes
	b.wakes = nil
	b.mu.Unlock()
	for _, wake := range wakes {
		wake()
	}
	settle()
}

// add appends n copies of m, each with its offset as the payload.
func (b *streamBackend) add(partition, n int, m command.Message) {
	b.change(func() {
		for range n {
			offset := len(b.partitions[partition]) + 1
			m.Payload = []byte(sprint(offset))
			b.partitions[partition] = append(b.partitions[partition], session.Delivery{Seq: uint64(offset), Msg: m})
		}
	})
}

// store appends m to the first partition.
func (b *streamBackend) store(m command.Message) {
	b.change(func() {
		b.partitions[0] = append(b.partitions[0], session.Delivery{Seq: uint64(len(b.partitions[0]) + 1), Msg: m})
	})
}

func (b *streamBackend) ExtendedReaders() bool { return !b.oldLevel }

func (b *streamBackend) OpenStream(_ context.Context, _, name string, start int64) (session.StreamCursor, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	at := session.StreamCursor{ID: b.id, Filter: cmp.Or(b.filter, "#")}
	if b.start = start; name != "s" || b.id == 0 {
		return at, session.ErrNoStream
	}
	for _, skipped := range b.partitions {
		if start != session.StreamLatest {
			skipped = nil
		}
		at.Positions = append(at.Positions, session.StreamPosition{Offset: uint64(len(skipped) + 1)})
		at.Numberings = append(at.Numberings, b.numbering)
	}
	return at, cmp.Or(b.err, b.openErr)
}

func (b *streamBackend) ReadStream(ctx context.Context, q session.StreamQuery, wake func()) (page session.StreamPage, err error) {
	if q.Partition < b.hanging {
		<-ctx.Done()
		return page, ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.reads++; b.err != nil {
		return page, b.err
	} else if q.ID != b.id {
		b.wakes, b.waiting = append(b.wakes, wake), append(b.waiting, ctx)
		return page, session.ErrNoStream
	}
	if q.Partition == 0 && q.From.Offset <= b.removed {
		page.Gap = b.removed + 1 - q.From.Offset
	}
	rest := b.partitions[q.Partition][q.From.Offset+page.Gap-1:]
	page.Messages, page.Numbering = slices.Clone(rest[:min(len(rest), q.MaxMsgs)]), b.numbering
	page.Next.Offset = q.From.Offset + page.Gap + uint64(len(page.Messages))
	if page.More = len(rest) > q.MaxMsgs; !page.More {
		b.wakes = append(b.wakes, wake)
	}
	return page, nil
}

func (b *streamBackend) SetCursor(ref command.SessionRef, filter, cursor string, done func(error)) {
	commit := func() {
		b.mu.Lock()
		if b.losesCursors {
			b.mu.Unlock()
			done(session.ErrUnavailable)
			return
		}
		if s, ok := b.Server.Client(ref.SessionKey); ok && s.Epoch == ref.Epoch {
			b.cursors[ref.ClientID+filter] = cursor
			b.saves++
		}
		b.mu.Unlock()
		done(nil)
	}
	if b.saveTakes > 0 {
		time.AfterFunc(b.saveTakes, commit)
	} else {
		commit()
	}
}

func (b *streamBackend) Subscribe(ctx context.Context, ref command.SessionRef, subs []command.Subscription) ([]session.Granted, error) {
	b.mu.Lock()
	for _, sub := range subs {
		if sub.Cursor != "" {
			b.cursors[ref.ClientID+sub.Filter] = sub.Cursor
		}
	}
	b.mu.Unlock()
	return b.Node.Subscribe(ctx, ref, subs)
}

func (b *streamBackend) Connect(ctx context.Context, req session.ConnectRequest) (session.Attached, error) {
	at, err := b.Node.Connect(ctx, req)
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range at.Subs {
		at.Subs[i].Cursor = b.cursors[req.Key.ClientID+at.Subs[i].Filter]
	}
	return at, err
}

func (b *streamBackend) PrepareDelayed(context.Context, string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}

func (b *streamBackend) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	b.mu.Lock()
	b.published = append(b.published, string(m.Topic))
	b.mu.Unlock()
	b.Node.Publish(ctx, tenant, m, done)
}

func onTopic(topic string) command.Message { return command.Message{Topic: []byte(topic), QoS: 1} }

// consume expects and acknowledges a range of offsets on the topic t.
func (r *rig) consume(c *sessiontest.Client, first, last int) {
	r.Helper()
	for i := first; i <= last; i++ {
		c.MustSend(r.T, &mqtt.Puback{PacketID: c.ExpectPublish(r.T, "t", sprint(i)).PacketID})
	}
}

// propertyValues returns the values of a user property, each followed by a semicolon.
func propertyValues(p *mqtt.Publish, key string) (values string) {
	_ = mqtt.ReadProps(p.Props, func(p mqtt.Property) bool {
		if string(p.Key) == key {
			values += string(p.Value) + ";"
		}
		return true
	})
	return values
}
