package queue

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// retainedQuiet ends a copy. MQTT does not mark the last retained message.
const retainedQuiet = 2 * time.Second

// retainedFeed is a plain subscription that lasts until the retained messages are stored: a share gets none.
// The queue exists already, so a newer value follows the copy.
type retainedFeed struct {
	client  *mqttc.Client
	came    atomic.Bool
	stop    context.CancelFunc
	watcher sync.WaitGroup
}

func (s *Source) openRetained(ctx context.Context, w *flow.Window, filters []string) (_ flow.Feed, err error) {
	f := &retainedFeed{}
	ctx, f.stop = context.WithCancel(ctx)
	onMessage := func(c *mqttc.Client, p *mqtt.Publish) {
		m := message.FromPublish(p, time.Now())
		if !m.Retain { // the queue has it
			link.Ack(c, []*message.Message{m})
			return
		}
		m.Client, m.Username = "", ""
		m.SetID(cmp.Or(m.ID, message.NewID()))
		f.came.Store(true)
		s.put(w, m)
	}
	f.client, err = s.dial(ctx, w, mqttc.Options{
		ClientID: s.clientID + ".retained", Clean: true, OnMessage: onMessage,
	})
	if err != nil {
		f.stop()
		return nil, err
	}
	for _, filter := range filters {
		if _, err := link.Subscribe(ctx, f.client, mqtt.SubscribeFilter{Filter: filter, QoS: 1}); err != nil {
			f.Close()
			return nil, err
		}
	}
	f.watcher.Go(func() {
		var err error
		for more := true; more && err == nil; more = f.came.Swap(false) {
			f.came.Store(false)
			err = cmp.Or(w.WaitSettled(ctx), sleep(ctx, retainedQuiet), f.client.Ping(ctx), w.WaitSettled(ctx))
		}
		s.mustCopy = err != nil
		w.End(cmp.Or(err, flow.ErrRenew))
	})
	return f, nil
}

func (f *retainedFeed) Ack(batch []*message.Message) { link.Ack(f.client, batch) }

func (f *retainedFeed) Close() {
	f.stop()
	f.watcher.Wait()
	link.Leave(f.client, mqtt.Success)
}
