package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// shards is the default number of shards of a Flotilla cluster.
	shards = 8
	// requestTimeout is how long a client waits for a reply before it reconnects.
	requestTimeout = 10 * time.Second
	// interval is the pause between two messages of a publisher, and between two connection attempts.
	interval = 20 * time.Millisecond
)

// clientID returns an id whose session Flotilla stores in the given shard, counted from 0.
func clientID(role string, shard int) string {
	for n := 0; ; n++ {
		id := fmt.Sprintf("outage-%s-%d", role, n)
		if int(router.Slot("", id))*shards/router.Slots == shard {
			return id
		}
	}
}

// connect runs use with a new connection, again and again, until use returns nil or ctx is done.
func connect(ctx context.Context, opt mqttc.Options, use func(*mqttc.Client) error) error {
	opt.Version = mqtt.V311
	var last error
	for ctx.Err() == nil {
		attempt, cancel := context.WithTimeout(ctx, requestTimeout)
		c, err := mqttc.Dial(attempt, opt)
		cancel()
		if err == nil {
			err = use(c)
			_ = c.Close() // it cannot fail
		}
		if err == nil {
			return nil
		}
		last = err
		pause(ctx, interval)
	}
	return fmt.Errorf("%s on %s: %w", opt.ClientID, opt.URL, errors.Join(ctx.Err(), last))
}

func subscribe(ctx context.Context, c *mqttc.Client, filter string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	codes, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: filter, QoS: 1})
	if err == nil && (len(codes) != 1 || codes[0] != 1) {
		return fmt.Errorf("the SUBACK for %s has the codes %v", filter, codes)
	}
	return err
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// until polls cond, and reports whether it became true before the timeout.
func until(ctx context.Context, timeout time.Duration, cond func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for !cond() {
		if ctx.Err() != nil {
			return false
		}
		pause(ctx, interval)
	}
	return true
}
