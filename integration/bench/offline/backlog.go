package main

import (
	"cmp"
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench"
)

// backlogProbeRate is in messages per second, and low enough not to change the rate of the load.
const backlogProbeRate = 50

// queues returns the load of eight publishers with one persistent subscriber each, and its payload bytes.
func (m *measurement) queues() (bench.Config, float64) {
	c := m.load()
	c.Publishers, c.Subscribers, c.Topics, c.Window = 8, 8, 8, 64
	c.Durable, c.KeepSessions = true, true // Deleting a session could free space that the drain has not freed.
	c.Count = max(uint64(m.megabytes)*megabyte/uint64(m.size), 1)
	return c, float64(c.Count) * float64(m.size)
}

// backlog fills the queues while their subscribers are offline, and then drains them.
func (m *measurement) backlog(ctx context.Context) error {
	p, err := m.openProbe(ctx, backlogProbeRate)
	if err != nil {
		return err
	}
	defer p.close()
	before, err := m.begin()
	if err != nil {
		return err
	}
	var fill, total cost
	var fillErr, totalErr error
	var drained time.Time
	c, bytes := m.queues()
	stop := p.start(ctx)
	c.OnFilled = func() {
		if fillErr = stop(); fillErr == nil {
			fill, fillErr = m.costSince(before)
		}
	}
	c.OnDrained = func() {
		drained = time.Now()
		total, totalErr = m.costSince(before)
	}
	rep, err := bench.Backlog(ctx, c)
	if err = cmp.Or(err, stop(), fillErr, totalErr); err != nil {
		return err
	}
	if err := complete(rep, c.Count); err != nil {
		return err
	}
	p.printLatency("during the fill")
	result("fill, messages/s", rep.RateIn)
	result("drain, messages/s", rep.RateOut)
	result("bytes written per payload byte and node, fill", fill.written/bytes)
	result("bytes written per payload byte and node, fill and drain", total.written/bytes)
	total.printMemory()
	result("time to settle after the drain, s", time.Since(drained).Seconds())
	return nil
}

// connected sends the same messages to subscribers that stay connected.
func (m *measurement) connected(ctx context.Context) error {
	p, err := m.openProbe(ctx, backlogProbeRate)
	if err != nil {
		return err
	}
	defer p.close()
	before, err := m.begin()
	if err != nil {
		return err
	}
	c, bytes := m.queues()
	rep, err := publishBeside(ctx, p, c)
	if err != nil {
		return err
	}
	p.printLatency("with the load")
	result("delivered, messages/s", rep.RateOut)
	total, err := m.costSince(before)
	if err != nil {
		return err
	}
	result("bytes written per payload byte and node", total.written/bytes)
	total.printMemory()
	return nil
}

// publishBeside runs a load and the probe together.
func publishBeside(ctx context.Context, p *probe, c bench.Config) (*bench.Report, error) {
	stop := p.start(ctx)
	rep, err := bench.PubSub(ctx, "pubsub", c)
	if err = cmp.Or(err, stop()); err != nil {
		return nil, err
	}
	return rep, complete(rep, cmp.Or(c.Count, rep.Sent))
}
