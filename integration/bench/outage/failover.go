package main

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// setupTimeout bounds the wait for the first delivery to each session.
	setupTimeout = 90 * time.Second
	// ackTimeout is how long a publisher waits for a PUBACK before it sends its next message.
	ackTimeout = time.Second
)

// failover is one measurement. Each shard has two streams, whose publishers are on different survivors. One
// subscriber stays on a survivor and adds a filter after the failure. The other moves from the victim to a
// survivor at once, so that the time does not include a keep-alive timeout of the client.
type failover struct {
	victim               string
	survivors            []string
	wait, observe, drain time.Duration

	streams []*stream
	failed  chan struct{} // closed after the signal
	serving atomic.Int32  // sessions that have received a message
}

func (f *failover) run(ctx context.Context, fail func() error) (result, error) {
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	publishing, stopPublishing := context.WithCancel(ctx)
	defer stopPublishing()

	f.failed = make(chan struct{})
	for i := range 2 * shards {
		s := &stream{id: clientID("stay", i/2)}
		if i%2 == 1 {
			s = &stream{id: clientID("move", i/2), moves: true}
		}
		f.streams = append(f.streams, s)
		subscribed := make(chan struct{})
		clients.Go(func() { f.receive(ctx, s, f.survivors[i/2%len(f.survivors)], subscribed) })
		clients.Go(func() { send(publishing, s, f.survivors[i%len(f.survivors)], subscribed) })
	}
	if !until(ctx, setupTimeout, func() bool { return f.serving.Load() == 2*shards }) {
		return result{}, errors.New("not every session received a message before the failure")
	}
	pause(ctx, 500*time.Millisecond) // the failure hits a steady flow of messages

	if err := fail(); err != nil {
		return result{}, err
	}
	failed := time.Now()
	close(f.failed)
	until(ctx, f.wait, func() bool {
		return time.Since(failed) >= f.observe && summarize(f.streams, failed, failed).recovered()
	})
	stopPublishing()
	end := time.Now()
	r := summarize(f.streams, failed, end)
	until(ctx, f.drain, func() bool {
		drained := summarize(f.streams, failed, end)
		r.Acked, r.Undelivered = drained.Acked, drained.Undelivered
		return r.Undelivered == 0
	})
	return r, nil
}

// send publishes from when the session has subscribed until ctx is done. It waits for each PUBACK, but only for
// ackTimeout: a broker that drops a PUBLISH during the failure is not charged for a long client timeout.
func send(ctx context.Context, s *stream, url string, subscribed <-chan struct{}) {
	select {
	case <-subscribed:
	case <-ctx.Done():
	}
	acked := make(chan struct{}, 1)
	opt := mqttc.Options{URL: url, ClientID: s.id + "p", Clean: true, OnAck: func(_ *mqttc.Client, a mqttc.Ack) {
		s.ack(int(a.Token), time.Now())
		select {
		case acked <- struct{}{}:
		default: // the publisher has a wakeup pending
		}
	}}
	_ = connect(ctx, opt, func(c *mqttc.Client) error { // the stream shows what failed
		for lastAck := time.Now(); time.Since(lastAck) < requestTimeout; pause(ctx, interval) {
			n := s.send(time.Now())
			p := mqtt.Publish{Topic: []byte(s.id), Payload: []byte(strconv.Itoa(n)), QoS: 1}
			if _, err := c.Send(ctx, &p, uint64(n)); err != nil {
				return err
			}
			waiting, cancel := context.WithTimeout(ctx, ackTimeout)
			err := await(waiting, c, acked)
			cancel()
			if ctx.Err() != nil {
				return nil
			}
			if err == nil {
				lastAck = time.Now()
			}
		}
		return errors.New("no PUBACK")
	})
}

// receive keeps the subscriber of a stream connected until ctx is done.
func (f *failover) receive(ctx context.Context, s *stream, survivor string, subscribed chan<- struct{}) {
	serving := sync.OnceFunc(func() { f.serving.Add(1) })
	opt := mqttc.Options{URL: survivor, ClientID: s.id, OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) {
		if n, err := strconv.Atoi(string(p.Payload)); err == nil {
			s.receive(n, time.Now())
			serving()
		}
	}}
	if s.moves {
		opt.URL = f.victim
	}
	startPublisher := sync.OnceFunc(func() { close(subscribed) })
	hasFilter, hasNewFilter := false, s.moves
	serve := func(c *mqttc.Client) error {
		if hasFilter = hasFilter && c.SessionPresent(); !hasFilter {
			if err := subscribe(ctx, c, s.id); err != nil {
				return err
			}
			hasFilter = true
			startPublisher()
		}
		if err := await(ctx, c, f.failed); err != nil {
			return err
		}
		if !hasNewFilter {
			if err := subscribe(ctx, c, s.id+"/new"); err != nil {
				return err
			}
			s.suback(time.Now())
			hasNewFilter = true
		}
		return await(ctx, c, nil)
	}
	if s.moves {
		before, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			select {
			case <-f.failed:
				cancel()
			case <-before.Done():
			}
		}()
		_ = connect(before, opt, func(c *mqttc.Client) error { // it always ends with the failure
			defer context.AfterFunc(before, c.Abort)()
			return serve(c)
		})
		opt.URL = survivor
	}
	_ = connect(ctx, opt, serve) // the stream shows what failed
}

// await waits for an event. It fails if the connection closes or ctx is done first.
func await(ctx context.Context, c *mqttc.Client, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-c.Done():
		return c.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}
