package queue

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A bridge copies the retained messages once for each queue. A second copy would overwrite what has changed at
// the target meanwhile. A retained message in the cluster records the finished copies, and expires with the queue.

// recordEvery is the longest time between two renewals of the record.
const recordEvery = 10 * time.Minute

type copyRecord struct {
	lifetime uint32 // of a queue without members, in seconds
	newQueue bool   // for certain, whatever the record says
	due      time.Time
	warned   bool
}

// learn derives the lifetime of the queue from the CONNACK of a long session.
func (r *copyRecord) learn(keep config.Duration, kept bool, granted mqtt.Connack) {
	r.lifetime, r.newQueue = longSession, !kept && !granted.SessionPresent
	if kept {
		r.lifetime = keep.Seconds()
	}
	if granted.HasSessionExpiry {
		r.lifetime = min(r.lifetime, granted.SessionExpiry)
	}
}

// recordsCopies is false for a plain subscription, whose broker knows whether it is new.
func (s *Source) recordsCopies() bool {
	target, _ := s.connector.TargetBroker()
	return target != nil && s.connector.Retained && s.connector.From.Shared()
}

func (s *Source) recordTopic() string { return s.notePrefix() + "retained" }

// copyID changes when the messages of a filter come from another broker, or go to another broker or topic.
// The user name counts, because it selects the tenant.
func (s *Source) copyID(filter string) string {
	_, publish := s.connector.TargetBroker()
	topic, _ := publish.Topic.Constant()
	from, to := cmp.Or(s.connector.From.MQTT, &config.FromMQTT{}), cmp.Or(s.connector.To.MQTT, &config.ToMQTT{})
	parts := []string{filter, from.URL, from.Username, to.URL, to.Username, topic, publish.Topic.Expression()}
	return fmt.Sprintf("%016x", xxhash.Sum64String(strings.Join(parts, "\x00")))
}

// uncopied returns the filters whose retained messages the target still needs.
func (s *Source) uncopied(ctx context.Context) ([]string, error) {
	filters := slices.Clone(s.connector.From.Filters)
	if !s.recordsCopies() {
		return filters, nil
	}
	if s.copies.newQueue {
		// After a restart during this copy, the record of the former queue would claim that it is finished.
		s.copies.due = time.Time{}
		if err := s.writeRecord(ctx, nil); err != nil && ctx.Err() == nil {
			s.warnOfRecord(err)
		}
		return filters, nil
	}
	record, err := s.readRecord(ctx)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", s.recordTopic(), err)
	}
	return slices.DeleteFunc(filters, func(f string) bool { return strings.Contains(record, s.copyID(f)) }), nil
}

func (s *Source) readRecord(ctx context.Context) (string, error) {
	found := make(chan string, 1)
	var first sync.Once
	c, err := link.Visit(ctx, &s.connector.Main.Cluster, s.connector.Group(), mqttc.Options{
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { first.Do(func() { found <- string(p.Payload) }) },
	})
	if err != nil {
		return "", err
	}
	defer link.Leave(c, mqtt.Success)
	// The cluster reads the retained message before it sends SUBACK, so silence is not an unavailable shard.
	if _, err := link.Subscribe(ctx, c, mqtt.SubscribeFilter{Filter: s.recordTopic()}); sink.IsRefusal(err) {
		s.warnOfRecord(err)
		return "", nil
	} else if err != nil {
		return "", err
	}
	select {
	case record := <-found:
		return record, nil
	case <-time.After(retainedQuiet):
	case <-ctx.Done():
	}
	if err := c.Ping(ctx); err != nil || len(found) == 0 {
		return "", err
	}
	return <-found, nil
}

// recordCopy writes the record if it is due. All filters have been copied by then.
func (s *Source) recordCopy(ctx context.Context) {
	if !s.recordsCopies() || time.Now().Before(s.copies.due) {
		return
	}
	if err := s.writeRecord(ctx, s.connector.From.Filters); err == nil {
		s.copies.due = time.Now().Add(min(recordEvery, time.Duration(s.copies.lifetime)*time.Second/10))
	} else if ctx.Err() == nil {
		s.warnOfRecord(err)
	}
}

// writeRecord deletes the record if there are no filters.
func (s *Source) writeRecord(ctx context.Context, filters []string) error {
	ctx, cancel := context.WithTimeout(ctx, link.Patience)
	defer cancel()
	p := &mqtt.Publish{Topic: []byte(s.recordTopic()), QoS: 1, Retain: true, HasExpiry: true, Expiry: s.copies.lifetime}
	for _, filter := range filters {
		p.Payload = fmt.Appendln(p.Payload, s.copyID(filter))
	}
	publisher := link.NewPublisher(&s.connector.Main.Cluster, s.connector.Group())
	defer publisher.Close()
	var refused error
	err := publisher.Publish(ctx, []*mqtt.Publish{p}, func(_ int, code mqtt.ReasonCode) {
		refused = link.Failure(p, code)
	})
	return cmp.Or(err, refused)
}

func (s *Source) warnOfRecord(err error) {
	if !s.copies.warned {
		s.copies.warned = true
		s.lg.Warn("cannot record the copy of the retained messages, so a restart may overwrite newer values",
			zap.String("event", "connector.no_notes"), zap.NamedError("err", err))
	}
}
