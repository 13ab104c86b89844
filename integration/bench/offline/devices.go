package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// A device tries again after a failed connection, because a broker may shed load when all connect at once.
	attempts, backoff = 20, 250 * time.Millisecond
	// silenceLimit is how long a device waits for a reply or for its next message.
	silenceLimit = 2 * time.Minute
	// sequenceOffset is the position of the sequence number in a payload of package bench.
	sequenceOffset = 12
)

// persistent returns the options of a client whose session outlives the measurement.
func (m *measurement) persistent(id string, node int) mqttc.Options {
	o := mqttc.Options{URL: m.urls[node%len(m.urls)], Version: m.version, ClientID: id, Dial: dialWithoutLinger}
	if m.version == mqtt.V5 {
		o.SessionExpiry = 24 * 3600
	}
	return o
}

func (m *measurement) device(i int) mqttc.Options {
	return m.persistent(fmt.Sprintf("device-%d", i), i)
}

// dialWithoutLinger opens a connection that closes with a reset. It leaves no socket in TIME_WAIT, so the
// ephemeral ports do not limit the number of sessions.
func dialWithoutLinger(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if err := conn.(*net.TCPConn).SetLinger(0); err != nil {
		_ = conn.Close() // The first error matters.
		return nil, err
	}
	return struct{ net.Conn }{conn}, nil // Without CloseWrite, the broker closes first after a DISCONNECT.
}

func subscribed(ctx context.Context, o mqttc.Options, filter string) (*mqttc.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	c, err := mqttc.Dial(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := subscribe(ctx, c, filter); err != nil {
		_ = c.Close() // It cannot fail.
		return nil, err
	}
	return c, nil
}

func subscribe(ctx context.Context, c *mqttc.Client, filter string) error {
	codes, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
	if err == nil && (len(codes) != 1 || codes[0] != 1) {
		err = fmt.Errorf("the SUBACK for %s has the codes %v", filter, codes)
	}
	return err
}

// eachDevice calls fn for n devices on a number of goroutines, and stops at the first error.
func eachDevice(ctx context.Context, n, workers int, fn func(context.Context, int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := fn(ctx, i); err != nil {
					cancel(fmt.Errorf("device %d: %w", i, err))
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func retry(ctx context.Context, fn func() error) error {
	for attempt := 1; ; attempt++ {
		if err := fn(); err == nil || attempt == attempts || ctx.Err() != nil {
			return err
		}
		time.Sleep(backoff)
	}
}

func (m *measurement) createSessions(ctx context.Context) error {
	return eachDevice(ctx, m.sessions, m.connecting, func(ctx context.Context, i int) error {
		return retry(ctx, func() error {
			c, err := subscribed(ctx, m.device(i), broadcastTopic)
			if err == nil {
				_ = c.Disconnect(ctx, mqtt.Success) // The session is offline either way.
			}
			return err
		})
	})
}

// returnDevices connects the returning devices at once, and keeps them connected until all have their messages.
func (m *measurement) returnDevices(ctx context.Context) error {
	devices := make([]receiver, m.returning)
	began := time.Now()
	err := eachDevice(ctx, len(devices), len(devices), func(ctx context.Context, i int) error {
		devices[i].size = m.size
		return devices[i].receive(ctx, m.device(i))
	})
	took := time.Since(began)
	var duplicates, retries atomic.Int64
	faultErr := eachDevice(ctx, len(devices), m.connecting, func(ctx context.Context, i int) error {
		d := &devices[i]
		if d.client != nil {
			_ = d.client.Disconnect(ctx, mqtt.Success) // The session is offline either way.
		}
		duplicates.Add(d.duplicates)
		retries.Add(d.dials - 1)
		return d.fault
	})
	if err != nil {
		return err
	}
	if faultErr != nil {
		return faultErr
	}
	result("return: devices that received all 200 in order", float64(len(devices)))
	result("return: time, s", took.Seconds())
	result("return: duplicate messages", float64(duplicates.Load()))
	result("return: repeated connection attempts", float64(retries.Load()))
	return nil
}

// receiver checks the broadcasts that one device receives.
type receiver struct {
	size     int
	client   *mqttc.Client
	dials    int64
	received atomic.Uint64
	// These belong to the connection's reader until it has stopped:
	duplicates int64
	fault      error
}

// add checks the next message, and reports whether the device has all messages or has found a fault.
func (r *receiver) add(payload []byte) (finished bool) {
	if r.fault != nil {
		return true
	}
	if len(payload) != r.size {
		r.fault = fmt.Errorf("a message has %d bytes instead of %d", len(payload), r.size)
		return true
	}
	switch seq, last := binary.LittleEndian.Uint64(payload[sequenceOffset:]), r.received.Load(); {
	case seq == last+1:
		r.received.Store(seq)
	case seq <= last:
		r.duplicates++ // QoS 1 allows them.
	default:
		r.fault = fmt.Errorf("message %d follows message %d", seq, last)
	}
	return r.fault != nil || r.received.Load() == broadcasts
}

// receive connects, and returns when add reports that the device has finished.
func (r *receiver) receive(ctx context.Context, o mqttc.Options) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(silenceLimit, func() {
		cancel(fmt.Errorf("no message for %s after %d of %d", silenceLimit, r.received.Load(), broadcasts))
	})
	defer silence.Stop()
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	o.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		silence.Reset(silenceLimit)
		if r.add(p.Payload) {
			finish()
		}
	}
	return retry(ctx, func() (err error) {
		r.dials++
		if r.client, err = mqttc.Dial(ctx, o); err != nil {
			return err
		}
		select {
		case <-done:
			return nil
		case <-r.client.Done():
			_ = r.client.Close() // It cannot fail.
			return r.client.Err()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}
