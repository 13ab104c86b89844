package device

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Witness is a pair of clients that has nothing to do with what a scenario does: one asks, the other answers,
// QoS 0.
type Witness struct {
	rtt   harness.Delays
	lost  harness.Delays // questions without an answer, by how long it was waited for
	stop  context.CancelFunc
	ended chan struct{}
}

// witnessInterval is between two questions.
const (
	witnessInterval = 5 * time.Millisecond
	witnessPatience = 30 * time.Second
)

// Watch starts a witness whose asker is on one node and whose answerer is on another, or the same.
func Watch(t testing.TB, name string, asker, answerer *harness.Node) *Witness {
	t.Helper()
	ask, answer := "witness/"+name+"/ask", "witness/"+name+"/answer"
	echo := Connect(t, answerer, "witness-echo-"+name, Transient, func(o *mqttc.Options) {
		o.OnMessage = func(c *mqttc.Client, p *mqtt.Publish) {
			_, _ = c.Send(context.Background(), &mqtt.Publish{Topic: []byte(answer), Payload: p.Payload}, 0)
		}
	})
	echo.MustSubscribe(t, mqtt.SubscribeFilter{Filter: ask})
	got := make(chan string, 1024)
	from := Connect(t, asker, "witness-"+name, Transient, func(o *mqttc.Options) {
		o.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) { got <- string(p.Payload) }
	})
	from.MustSubscribe(t, mqtt.SubscribeFilter{Filter: answer})
	ctx, cancel := context.WithCancel(context.Background())
	w := &Witness{stop: cancel, ended: make(chan struct{})}
	go func() {
		defer close(w.ended)
		tick := time.NewTicker(witnessInterval)
		defer tick.Stop()
		for i := 0; ctx.Err() == nil; i++ {
			w.question(ctx, from, ask, fmt.Sprint(i), got)
			<-tick.C
		}
	}()
	t.Cleanup(w.end)
	return w
}

func (w *Witness) question(ctx context.Context, from *Device, topic, text string, got <-chan string) {
	start := time.Now()
	if _, err := from.Send(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(text)}, 0); err != nil {
		if ctx.Err() == nil {
			w.lost.Add(0)
			harness.Pause(ctx, time.Second)
		}
		return
	}
	late := time.NewTimer(witnessPatience)
	defer late.Stop()
	for {
		select {
		case answer := <-got:
			if answer == text {
				w.rtt.Add(time.Since(start))
				return
			}
		case <-late.C:
			w.lost.Add(time.Since(start))
			return
		case <-ctx.Done():
			return
		}
	}
}

func (w *Witness) end() {
	w.stop()
	<-w.ended
}

// Take returns the round trips since the last call, and fails the test if a question got no answer.
func (w *Witness) Take(t testing.TB, what string) harness.Quantiles {
	t.Helper()
	q := w.rtt.Take()
	if lost := w.lost.Take(); len(lost) > 0 {
		t.Errorf("%s: %d questions of a client that has nothing to do with it got no answer (after %v)", what, len(lost), lost)
	}
	return q
}
