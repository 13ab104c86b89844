package dead

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// takeWindow bounds the letters in memory while they are taken.
	takeWindow = 64
	// ListLimit is the most letters that List shows: a broker sends only so many without an acknowledgement.
	ListLimit = 500
	// listBytes is the size from which a list may be cut short: a broker sends fewer letters if they are large.
	listBytes = 512 << 10
	// quiet is the silence before and after a SUBACK that counts as the end of the letters.
	quiet = 500 * time.Millisecond
	// clockSlack is how far ahead the clock of another instance is believed.
	clockSlack = time.Minute
)

// reader is a connection to the session. It publishes no mark for the end, because a full inbox would refuse
// the mark or drop a letter for it. A reader that ends too soon loses nothing.
type reader struct {
	box      *Box
	client   *mqttc.Client
	began    time.Time
	incoming chan *message.Message // has room for the whole window
}

func (b *Box) read(ctx context.Context, window uint16) (r *reader, err error) {
	r = &reader{box: b, began: time.Now(), incoming: make(chan *message.Message, window)}
	onMessage := func(_ *mqttc.Client, p *mqtt.Publish) {
		if p.QoS > 0 {
			r.incoming <- message.FromPublish(p, time.Now())
		}
	}
	if r.client, err = b.open(ctx, mqttc.Options{ReceiveMaximum: window, OnMessage: onMessage}); err != nil {
		return nil, err
	}
	return r, nil
}

// next returns io.EOF at silence, or at a letter that was written after the reader began.
func (r *reader) next(ctx context.Context) (flow.Letter, error) {
	for asked := false; ; asked = true {
		select {
		case m := <-r.incoming:
			kept, _ := time.Parse(time.RFC3339Nano, m.Take(propKept)) // without a time the letter is old
			if kept.After(r.began) && time.Until(kept) < clockSlack {
				return flow.Letter{}, io.EOF
			}
			return decode(m), nil
		case <-r.client.Done():
			return flow.Letter{}, fmt.Errorf("%s: run the command again for the remaining dead letters",
				r.client.Err().Error())
		case <-time.After(quiet):
			if asked {
				return flow.Letter{}, io.EOF
			}
			if err := r.box.subscribe(ctx, r.client); err != nil { // silence counts only if the cluster works
				return flow.Letter{}, err
			}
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
	for n, size := 0, 0; ; n++ {
		l, err := r.next(ctx)
		switch {
		case errors.Is(err, io.EOF):
			return size < listBytes, nil
		case n == ListLimit:
			return false, nil
		case err != nil:
			return false, err
		}
		size += l.Size()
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
		l, err := r.next(ctx)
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
