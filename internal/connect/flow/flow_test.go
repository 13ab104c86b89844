package flow

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// rig is source, target and keeper. Its journal has what happened, in order. It rejects topics that begin
// with !.
type rig struct {
	sink.None
	session *Session
	stop    context.CancelFunc

	mu                  sync.Mutex
	window              *Window
	journal             []string
	storeErr, keeperErr error
}

const storeTakes = time.Millisecond

func (r *rig) do(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

func (r *rig) Observe(float64) {}

func (r *rig) Open(_ context.Context, w *Window) (Feed, error) {
	r.do(func() { r.window = w })
	return r, nil
}

func (r *rig) Ack(batch []*message.Message) {
	for _, m := range batch {
		r.do(func() { r.journal = append(r.journal, "ack:"+m.Topic) })
	}
}

func (r *rig) Store(ctx context.Context, batch []*sink.Record) (err error) {
	time.Sleep(storeTakes)
	all := "store:"
	for _, record := range batch {
		all += record.Data.(string)
	}
	r.do(func() {
		if err = cmp.Or(r.storeErr, ctx.Err()); err == nil && strings.Contains(all, "!") {
			err = sink.Reject(errors.New("bad"))
		} else if err == nil {
			r.journal = append(r.journal, all)
		}
	})
	return err
}

func (r *rig) Keep(_ context.Context, letters []Letter) (rest []Letter, err error) {
	r.do(func() {
		for rest, err = letters, r.keeperErr; err == nil && len(rest) > 0; rest = rest[1:] {
			r.journal = append(r.journal, "dead:"+rest[0].Topic)
		}
	})
	return rest, err
}

// put lets the first message leave alone, and the others gather behind it.
func (r *rig) put(topics string) {
	for topic := range strings.FieldsSeq(topics) {
		r.do(func() { r.window.Put(&message.Message{Topic: topic, Receipt: topic, Time: time.Now()}) })
		synctest.Wait()
	}
}

// expect lets two minutes pass.
func (r *rig) expect(t *testing.T, state State, journal string) {
	t.Helper()
	time.Sleep(2 * time.Minute)
	r.do(func() {
		if got, now := strings.Join(r.journal, " "), r.session.Status().State; got != journal || now != state {
			t.Errorf("got %s %q, want %s %q", now, got, state, journal)
		}
		r.journal = nil
	})
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		r := &rig{stop: stop}
		keys := &config.Connector{
			Batch: config.Batch{Messages: 4, Bytes: 1 << 20}, Timeout: config.Duration(time.Second),
		}
		r.session = &Session{
			Connector: keys, Source: r, Sink: r, Dead: r, Brake: NewBrake(2), Counters: &Counters{Latency: r},
			Log: zap.NewNop(),
		}
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() { r.session.Run(ctx) })
		synctest.Wait()
		test(t, r)
	})
}

func TestAckFollowsTheStore(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.do(func() { r.storeErr = sink.Unreachable(errors.New("away")) })
		r.put("a b c d e f")
		r.expect(t, Waiting, "")
		// Nine pauses double from 0.1 s, and two of 30 s follow.
		if n, age := r.session.Counters.Failures.Load(), r.session.Status().Age; n != 12 || age != 2*time.Minute {
			t.Errorf("%d attempts, age %s", n, age)
		}
		r.do(func() { r.storeErr = sink.Refuse(errors.New("password")) })
		r.expect(t, Refused, "")
		r.do(func() { r.storeErr = nil })
		r.expect(t, Running, "store:a ack:a store:bcde ack:b ack:c ack:d ack:e store:f ack:f")
	})
}

func TestAckFollowsTheDeadLetter(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.do(func() { r.keeperErr = sink.Reject(errors.New("too large")) })
		r.put("a b c ! e")
		r.expect(t, Refused, "store:a ack:a store:bc store:e")
		r.do(func() { r.keeperErr = nil })
		r.expect(t, Running, "dead:! ack:b ack:c ack:! ack:e")
	})
}

func TestBrake(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.put("!1 !2")
		r.expect(t, Running, "dead:!1 ack:!1 dead:!2 ack:!2")
		r.put("!3 !4 !5")
		r.expect(t, Stopped, "dead:!3 ack:!3 dead:!4 ack:!4")
		r.put("a")
		r.expect(t, Stopped, "")
	})
}

func TestStopEndsTheBatch(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.put("a b")
		r.stop()
		r.expect(t, Running, "store:a ack:a")
	})
}

func TestLostSourceForgetsItsWindow(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.do(func() { r.storeErr = errors.New("away") })
		r.put("a")
		r.do(func() { r.window.End(io.EOF) })
		r.expect(t, Running, "")
		r.do(func() { r.storeErr = nil })
		r.put("b")
		r.expect(t, Running, "store:b ack:b")
	})
}

func TestOnlyQoS0IsDropped(t *testing.T) {
	var counters Counters
	w, payload := NewWindow(&counters), make([]byte, 1<<20)
	for range 100 {
		w.Put(&message.Message{Payload: payload})
	}
	if held, _ := w.Put(&message.Message{Receipt: 1}); held != 65 || counters.Dropped.Load() != 36 {
		t.Errorf("%d held, %d dropped", held, counters.Dropped.Load())
	}
}
