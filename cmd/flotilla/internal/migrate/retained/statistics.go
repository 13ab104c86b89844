package retained

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	countTopic   = "$SYS/broker/retained messages/count"
	versionTopic = "$SYS/broker/version"
	uptimeTopic  = "$SYS/broker/uptime"
)

// statistics is what a broker publishes about itself.
type statistics struct {
	version  string
	hasCount bool
	total    int
	own      map[string]bool // the retained topics under $SYS
	updates  int
}

// count is the number of retained messages outside $SYS. Mosquitto's total includes its statistics.
func (s *statistics) count() int {
	if strings.HasPrefix(s.version, "mosquitto") {
		return s.total - len(s.own)
	}
	return s.total
}

func (s *statistics) receive(p *mqtt.Publish) bool {
	topic := string(p.Topic)
	switch topic {
	case countTopic:
		n, err := strconv.Atoi(string(p.Payload))
		s.total, s.hasCount = n, err == nil
	case versionTopic:
		s.version = string(p.Payload)
	case uptimeTopic:
		if !p.Retain {
			s.updates++
		}
	}
	if p.Retain {
		s.own[topic] = true
	}
	return p.Retain
}

// statistics reads $SYS. With fresh, it first waits for the broker's next update, and returns no count if there
// is none in time.
func (b *Broker) statistics(ctx context.Context, fresh bool) (*statistics, error) {
	const step = "reading the statistics"
	s := &statistics{own: map[string]bool{}}
	c, err := b.dial(ctx, s.receive)
	if err != nil {
		return nil, err
	}
	defer c.close(ctx)
	err = c.subscribe(ctx, mqtt.SubscribeFilter{}, "$SYS/#")
	if errors.Is(err, ErrDenied) || errors.Is(err, mqttc.ErrLost) { // some brokers refuse by disconnecting
		return &statistics{}, nil
	}
	if err != nil {
		return nil, err
	}
	if fresh {
		if ok, err := c.await(ctx, b.Timeout, func() bool { return s.updates > 0 }); !ok {
			return &statistics{}, err
		}
		// The update may have added topics, which have the retain flag only for a new subscription.
		if err := c.subscribe(ctx, mqtt.SubscribeFilter{}, "$SYS/#"); err != nil {
			return nil, err
		}
	}
	return s, c.settle(ctx, step, nil)
}
