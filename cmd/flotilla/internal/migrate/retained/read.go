package retained

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxListings limits how often the topics are listed while each listing finds new ones.
const maxListings = 10

// Snapshot holds the retained messages that a broker has sent.
type Snapshot struct {
	// Messages is their number.
	Messages int `json:"messages"`
	// Complete is false if the broker has more, or may have. Reason then says why.
	Complete bool   `json:"complete"`
	Reason   string `json:"reason,omitempty"`

	version  mqtt.Version
	messages map[string]*message
}

// reader collects one snapshot.
type reader struct {
	*Broker
	topics   map[string]bool // every topic seen, also outside the filters
	messages map[string]*message
}

// ReadSource reads any broker. The result is complete only if a count confirms it.
func (b *Broker) ReadSource(ctx context.Context) (*Snapshot, error) { return b.read(ctx, false) }

// ReadTarget reads a Flotilla cluster, which drops no retained deliveries, and whose count includes other
// tenants. If the statistics show another product, the rule of ReadSource applies.
func (b *Broker) ReadTarget(ctx context.Context) (*Snapshot, error) { return b.read(ctx, true) }

func (b *Broker) read(ctx context.Context, target bool) (*Snapshot, error) {
	r := &reader{Broker: b, topics: map[string]bool{}, messages: map[string]*message{}}
	if err := r.scan(ctx, "reading", 2, b.Filters, r.keep); err != nil {
		return nil, err
	}
	reason, err := r.findTopics(ctx, target)
	if err != nil {
		return nil, err
	}
	withheld, err := r.fetchRest(ctx)
	if err != nil {
		return nil, err
	}
	if withheld > 0 && reason == "" {
		reason = fmt.Sprintf("%d messages were listed, but were not sent on request; they may have been deleted meanwhile", withheld)
	}
	return &Snapshot{
		Messages: len(r.messages), Complete: reason == "", Reason: reason, version: b.Options.Version, messages: r.messages,
	}, nil
}

func stored(p *mqtt.Publish) bool { return p.Retain && len(p.Payload) > 0 }

func (r *reader) keep(topic string, p *mqtt.Publish) {
	r.topics[topic], r.messages[topic] = true, newMessage(p)
}

// scan subscribes to one filter after another, and passes on the retained messages.
func (b *Broker) scan(ctx context.Context, step string, qos byte, filters []string, each func(string, *mqtt.Publish)) error {
	for _, filter := range filters {
		seen := map[string]bool{}
		c, err := b.dial(ctx, func(p *mqtt.Publish) bool {
			if !stored(p) {
				return false
			}
			topic, before := string(p.Topic), len(seen)
			seen[topic] = true
			each(topic, p)
			return len(seen) > before // some brokers leave the retain flag on live messages
		})
		if err != nil {
			return err
		}
		if err = c.subscribe(ctx, mqtt.SubscribeFilter{QoS: qos}, filter); err == nil {
			err = c.settle(ctx, step, nil)
		}
		c.close(ctx)
		if err != nil {
			return err
		}
	}
	return nil
}

// list adds topics at QoS 0, which bypasses the session's queue. It repeats that until it knows enough topics or
// finds no new ones.
func (r *reader) list(ctx context.Context, filters []string, enough int) error {
	for range maxListings {
		before := len(r.topics)
		err := r.scan(ctx, "listing topics", 0, filters, func(topic string, _ *mqtt.Publish) { r.topics[topic] = true })
		if err != nil || len(r.topics) == before || len(r.topics) == enough {
			return err
		}
	}
	return nil
}

// findTopics lists the topics, and returns the reason if some may be missing.
func (r *reader) findTopics(ctx context.Context, target bool) (reason string, err error) {
	if r.Count != nil {
		err = r.list(ctx, r.Filters, *r.Count)
		if len(r.topics) != *r.Count {
			reason = fmt.Sprintf("the broker sent %d retained messages, but %d were expected", len(r.topics), *r.Count)
		}
		return reason, err
	}
	stats, err := r.statistics(ctx, false)
	if err != nil {
		return "", err
	}
	switch {
	case target && (stats.version == "" || strings.HasPrefix(stats.version, "flotilla")):
		return "", r.list(ctx, r.Filters, -1)
	case stats.version == "" && !stats.hasCount:
		return "the broker publishes no count of its retained messages, or this user may not read $SYS/#",
			r.list(ctx, r.Filters, -1)
	}
	if err := r.list(ctx, r.Filters, stats.count()); err != nil {
		return "", err
	}
	if !slices.Contains(r.Filters, "#") { // the count covers all topics
		if err := r.list(ctx, []string{"#"}, stats.count()); errors.Is(err, ErrDenied) {
			return "the broker's count covers all topics, and this user may not subscribe to #", nil
		} else if err != nil {
			return "", err
		}
	}
	return r.checkCount(ctx, stats)
}

// checkCount compares the topics with the broker's count. That is some seconds old, and Mosquitto's first update
// omits some of its own topics, so a mismatch is final only after two updates.
func (r *reader) checkCount(ctx context.Context, stats *statistics) (reason string, err error) {
	for range 2 {
		if stats.hasCount && stats.count() == len(r.topics) {
			return "", nil
		}
		if stats, err = r.statistics(ctx, true); err != nil {
			return "", err
		}
		if !stats.hasCount {
			return fmt.Sprintf("the broker published no current count of its retained messages within %s", r.Timeout), nil
		}
		if stats.count() > len(r.topics) {
			if err := r.list(ctx, r.Filters, stats.count()); err != nil {
				return "", err
			}
		}
	}
	if stats.count() != len(r.topics) {
		reason = fmt.Sprintf("the broker sent %d retained messages, but counts %d", len(r.topics), stats.count())
	}
	return reason, nil
}

// fetchRest requests the messages that were only listed, since a listing does not show their QoS. It makes its
// batches smaller until they fit the broker's limits, and returns the number of messages that never arrived.
func (r *reader) fetchRest(ctx context.Context) (withheld int, err error) {
	var rest []string
	for topic := range r.topics {
		if slices.ContainsFunc(r.Filters, func(f string) bool { return router.Matches(f, []byte(topic)) }) {
			rest = append(rest, topic)
		}
	}
	slices.Sort(rest)
	for size := batchSize; ; size /= 4 {
		rest = slices.DeleteFunc(rest, func(topic string) bool { return r.messages[topic] != nil })
		if len(rest) == 0 || size == 0 {
			return len(rest), err
		}
		err = r.fetch(ctx, rest, size)
		if err != nil && !errors.Is(err, mqttc.ErrLost) && !errors.Is(err, ErrDenied) {
			return 0, err
		}
	}
}

// fetch subscribes to the topics in batches. Each incomplete batch costs a pause, so it gives up on this size
// after several in a row.
func (r *reader) fetch(ctx context.Context, topics []string, size int) error {
	const maxIncomplete = 3
	awaited := map[string]bool{}
	c, err := r.dial(ctx, func(p *mqtt.Publish) bool {
		topic := string(p.Topic)
		if !stored(p) || !awaited[topic] {
			return false
		}
		delete(awaited, topic)
		r.keep(topic, p)
		return true
	})
	if err != nil {
		return err
	}
	defer c.close(ctx)
	incomplete := 0
	for batch := range slices.Chunk(topics, size) {
		c.locked(func() {
			clear(awaited)
			for _, topic := range batch {
				awaited[topic] = true
			}
		})
		goal := c.count() + len(batch)
		if err := c.subscribe(ctx, mqtt.SubscribeFilter{QoS: 2}, batch...); err != nil {
			return err
		}
		if err := c.settle(ctx, "reading the rest", func() bool { return len(awaited) == 0 }); err != nil {
			return err
		}
		if incomplete++; c.count() == goal {
			incomplete = 0
		} else if incomplete == maxIncomplete {
			return nil
		}
		limited, cancel := context.WithTimeout(ctx, r.Timeout)
		_, err := c.Unsubscribe(limited, batch...)
		cancel()
		if err != nil {
			return fmt.Errorf("unsubscribe: %w", err)
		}
	}
	return nil
}
