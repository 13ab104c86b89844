package dead

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/flow"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/link"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla-connect/message"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// takeWindow bounds the letters in memory while they are taken.
	takeWindow = 64
	// ListLimit is the most letters that List shows: a broker sends only so many without an acknowledgement.
	ListLimit = 500
	// listQuiet ends a list of large letters, of which the broker sends fewer.
	listQuiet = 5 * time.Second
)

var errSilent = errors.New("the cluster sends no more dead letters")

// reader is a connection to the session. It has published a fence, which stands behind all letters so far.
type reader struct {
	client       *mqttc.Client
	topic, fence string
	incoming     chan *message.Message // has room for the whole window
}

func (b *Box) read(ctx context.Context, window uint16) (r *reader, err error) {
	r = &reader{
		topic: b.connector.DeadTopic(), fence: rand.Text(), incoming: make(chan *message.Message, window),
	}
	onMessage := func(_ *mqttc.Client, p *mqtt.Publish) {
		if p.QoS > 0 {
			r.incoming <- message.FromPublish(p, time.Now())
		}
	}
	if r.client, err = b.open(ctx, mqttc.Options{ReceiveMaximum: window, OnMessage: onMessage}); err != nil {
		return nil, err
	}
	fence := &mqtt.Publish{QoS: 1, Topic: []byte(r.topic), Payload: []byte(r.fence)}
	ack, err := r.client.Publish(ctx, fence)
	if err = cmp.Or(err, link.Failure(fence, ack.Code)); err != nil {
		link.Leave(r.client, mqtt.Success)
		return nil, err
	}
	return r, nil
}

// next returns io.EOF at the fence. It skips the fences of earlier readers.
func (r *reader) next(ctx context.Context, patience time.Duration) (flow.Letter, error) {
	for {
		select {
		case m := <-r.incoming:
			if m.Topic != r.topic {
				return decode(m), nil
			}
			link.Ack(r.client, []*message.Message{m})
			if string(m.Payload) == r.fence {
				return flow.Letter{}, io.EOF
			}
		case <-r.client.Done():
			return flow.Letter{}, fmt.Errorf("%v: the other letters stay, so run the command again", r.client.Err())
		case <-time.After(patience):
			return flow.Letter{}, errSilent
		case <-ctx.Done():
			return flow.Letter{}, ctx.Err()
		}
	}
}

// List shows the oldest letters and leaves them where they are. It reports whether these were all.
func (b *Box) List(ctx context.Context, show func(flow.Letter) error) (all bool, err error) {
	r, err := b.read(ctx, ListLimit+1)
	if err != nil {
		return false, err
	}
	defer link.Leave(r.client, mqtt.Success)
	for n := 0; ; n++ {
		l, err := r.next(ctx, listQuiet)
		switch {
		case errors.Is(err, io.EOF):
			return true, nil
		case n == ListLimit || n > 0 && errors.Is(err, errSilent):
			return false, nil
		case err != nil:
			return false, err
		}
		if err := show(l); err != nil {
			return false, err
		}
	}
}

// Take hands over the letters that are there now, and removes each one after use has returned nil. Use may
// call Keep.
func (b *Box) Take(ctx context.Context, use func(*message.Message) error) (taken int, err error) {
	r, err := b.read(ctx, takeWindow)
	if err != nil {
		return 0, err
	}
	defer link.Leave(r.client, mqtt.Success)
	for ; ; taken++ {
		l, err := r.next(ctx, link.Patience)
		if errors.Is(err, io.EOF) {
			return taken, r.client.Ping(ctx)
		}
		if err == nil {
			err = use(l.Message)
		}
		if err != nil {
			return taken, err
		}
		link.Ack(r.client, []*message.Message{l.Message})
	}
}
