package main

import (
	"context"
	"time"
)

const (
	broadcasts = 200
	// Package bench derives the topic from the prefix.
	broadcastPrefix, broadcastTopic = "fleet", "fleet/t0"
	// broadcastProbeRate is in messages per second. The probe's commits count as bytes written, so it is low.
	broadcastProbeRate = 200
	// enoughSamples leaves ten samples above the 99th percentile.
	enoughSamples = 1000
)

// broadcast publishes to a topic that all offline devices subscribe to, and lets some of them return.
func (m *measurement) broadcast(ctx context.Context) error {
	began := time.Now()
	if err := m.createSessions(ctx); err != nil {
		return err
	}
	result("sessions created per second", float64(m.sessions)/time.Since(began).Seconds())
	p, err := m.openProbe(ctx, broadcastProbeRate)
	if err != nil {
		return err
	}
	defer p.close()
	before, err := m.begin()
	if err != nil {
		return err
	}
	c := m.load()
	c.Subscribers, c.Window, c.Count, c.Prefix = 0, 1, broadcasts, broadcastPrefix
	rep, err := publishBeside(ctx, p, c)
	if err != nil {
		return err
	}
	p.printLatency("during the 200 broadcasts")
	result("median PUBACK, ms", rep.Ack.P50)
	result("slowest PUBACK, ms", rep.Ack.Max)
	total, err := m.costSince(before)
	if err != nil {
		return err
	}
	result("written per node, MB", total.written/megabyte)
	total.printMemory()
	if err := m.returnDevices(ctx); err != nil {
		return err
	}
	// Further broadcasts come last, so that they change no other result.
	if p.samples() < enoughSamples {
		if _, err := m.settle(); err != nil {
			return err
		}
	}
	for p.samples() < enoughSamples {
		c.Count, c.Duration = 0, time.Second+time.Duration(enoughSamples-p.samples())*p.interval
		if _, err := publishBeside(ctx, p, c); err != nil {
			return err
		}
	}
	p.printLatency("during all broadcasts")
	return nil
}
