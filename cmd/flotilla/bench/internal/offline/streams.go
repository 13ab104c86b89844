package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/bench"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// The caller creates the stream "log" with the filter log/#.
	logName, logStream    = "log", "$stream/log"
	logPublishers, window = 8, 64
	seeks                 = 200
	appendTitle           = "append, messages/s"
)

// fill publishes count messages below a prefix, or publishes for m.duration if count is 0.
func (m *measurement) fill(ctx context.Context, prefix string, count, inFlight int) (*bench.Report, error) {
	c := m.load()
	c.Publishers, c.Subscribers, c.Topics, c.Window = logPublishers, 0, logPublishers, inFlight
	if c.Prefix, c.Count = prefix, uint64(count); count == 0 {
		c.Duration = m.duration
	}
	rep, err := bench.PubSub(ctx, "pubsub", c)
	if err != nil {
		return nil, err
	}
	return rep, complete(rep, max(c.Count, rep.Sent, 1))
}

// session fills the queue of one offline session, and drains it.
func (m *measurement) session(ctx context.Context) error {
	c, err := subscribed(ctx, m.device(0), logName+"/#")
	if err != nil {
		return err
	}
	_ = c.Disconnect(ctx, mqtt.Success) // The session is offline either way.
	return m.fillAndRead(ctx, "")
}

// stream appends the same load to a stream, and replays it.
func (m *measurement) stream(ctx context.Context) error {
	return m.fillAndRead(ctx, logStream+"@earliest")
}

func (m *measurement) fillAndRead(ctx context.Context, filter string) error {
	rep, err := m.fill(ctx, logName, 0, window)
	if err != nil {
		return err
	}
	result(appendTitle, rep.RateIn)
	if m.appendOnly {
		return nil
	}
	if _, err := m.settle(); err != nil {
		return err
	}
	took, err := timeRead(ctx, m.device(0), filter, rep.Acked)
	if err == nil {
		result("replay or drain, messages/s", float64(rep.Acked)/took.Seconds())
	}
	return err
}

// timeRead connects, subscribes unless filter is empty, and returns the time from the CONNACK to message count.
func timeRead(ctx context.Context, o mqttc.Options, filter string, count uint64) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceLimit)
	defer cancel()
	done := make(chan struct{})
	o.OnMessage = func(*mqttc.Client, *mqtt.Publish) {
		if count--; count == 0 {
			close(done)
		}
	}
	c, err := mqttc.Dial(ctx, o)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }() // It cannot fail.
	began := time.Now()
	if filter != "" {
		if err := subscribe(ctx, c, filter); err != nil {
			return 0, err
		}
	}
	select {
	case <-done:
		return time.Since(began), nil
	case <-c.Done():
		return 0, c.Err()
	case <-ctx.Done():
		return 0, errors.New("messages are still missing after " + silenceLimit.String())
	}
}

// growth measures a stream with m.messages, and again with ten times as many.
func (m *measurement) growth(ctx context.Context) error {
	var seek, memory [2]float64
	stored := 0
	for i, total := range []int{m.messages, 10 * m.messages} {
		began := time.Now()
		if _, err := m.fill(ctx, logName, total-stored-logPublishers, 8*window); err != nil {
			return err
		}
		span := time.Since(began)
		if _, err := m.fill(ctx, logName, logPublishers, 1); err != nil { // Every search must find a message.
			return err
		}
		stored = total
		all, err := m.settle()
		if err != nil {
			return err
		}
		for _, u := range all {
			memory[i] = max(memory[i], u.resident/megabyte)
		}
		result(fmt.Sprintf("%d messages: memory per node, MB", total), memory[i])
		if seek[i], err = m.timeSeeks(ctx, began, span); err != nil {
			return err
		}
		result(fmt.Sprintf("%d messages: finding a time, ms", total), seek[i])
	}
	result("ratio of memory", memory[1]/memory[0])
	result("ratio of finding a time", seek[1]/seek[0])
	return nil
}

// timeSeeks returns the median milliseconds from a SUBSCRIBE with a random time to its first message.
func (m *measurement) timeSeeks(ctx context.Context, from time.Time, span time.Duration) (float64, error) {
	var times []time.Duration
	for i := range seeks {
		o := mqttc.Options{URL: m.urls[i%len(m.urls)], Clean: true, ReceiveMaximum: 1, ManualAck: true}
		at := from.Add(rand.N(span)).Truncate(time.Millisecond)
		took, err := timeRead(ctx, o, fmt.Sprint(logStream, "@", at.UnixMicro()), 1)
		if err != nil {
			return 0, err
		}
		times = append(times, took)
	}
	slices.Sort(times)
	return 1000 * times[seeks/2].Seconds(), nil
}

// delayed measures the memory of messages that are due in a day. The first batch also fills the storage engine's
// buffers, as any load does, so only the second one shows what the messages cost.
func (m *measurement) delayed(ctx context.Context) error {
	if err := m.delayBatch(ctx, "first batch: "); err != nil {
		return err
	}
	return m.delayBatch(ctx, "second batch: ")
}

func (m *measurement) delayBatch(ctx context.Context, title string) error {
	if _, err := m.settle(); err != nil {
		return err
	}
	before, err := m.begin()
	if err != nil {
		return err
	}
	rep, err := m.fill(ctx, "$delayed/86400/later", m.messages, window)
	if err != nil {
		return err
	}
	result(title+appendTitle, rep.RateIn)
	after, err := m.settle()
	if err != nil {
		return err
	}
	var held float64
	for i, u := range after {
		held = max(held, u.resident-before[i].resident)
	}
	result(title+"memory added per node once settled, MB", held/megabyte)
	result(title+"memory added per node at the peak, MB", costBetween(before, after).added/megabyte)
	return nil
}
