package retained

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Result accounts for each message of the source once.
type Result struct {
	Copied    int `json:"copied"`
	Replaced  int `json:"replaced"`
	Identical int `json:"identical"`
	// Kept counts the topics on which the target keeps a different message, or a client has just changed it.
	Kept    int       `json:"kept"`
	Expired int       `json:"expired"`
	Failed  []Finding `json:"failed"`
}

// CopyOptions select what Copy changes.
type CopyOptions struct {
	// Overwrite replaces the messages that differ.
	Overwrite bool
	// DryRun only counts.
	DryRun bool
}

// writer publishes to the target.
type writer struct {
	*Broker
	source, target *Snapshot
	conn           *conn
	failed         map[string]string // reasons by topic
	changed        map[string]bool   // topics that clients have changed since the snapshot; guarded by conn.mu
}

// Copy publishes the messages of source to b, of which target is a complete snapshot. It then reads them back,
// because QoS 0 has no acknowledgement, and a broker can be configured to acknowledge what it denies.
func (b *Broker) Copy(ctx context.Context, source, target *Snapshot, opt CopyOptions) (Result, error) {
	res := Result{Failed: []Finding{}}
	var topics []string
	for _, topic := range slices.Sorted(maps.Keys(source.messages)) {
		old := target.messages[topic]
		switch {
		case old != nil && source.messages[topic].difference(old, source.version) == "":
			res.Identical++
		case old != nil && !opt.Overwrite:
			res.Kept++
		default:
			topics = append(topics, topic)
		}
	}
	w := &writer{Broker: b, source: source, target: target, failed: map[string]string{}, changed: map[string]bool{}}
	if !opt.DryRun && len(topics) > 0 {
		if err := w.write(ctx, topics); err != nil {
			return res, err
		}
		if err := w.verify(ctx, topics); err != nil {
			return res, err
		}
	}
	for _, topic := range topics {
		switch {
		case source.messages[topic].expired():
			res.Expired++
		case w.changed[topic]:
			res.Kept++
		case w.failed[topic] != "":
			res.Failed = append(res.Failed, Finding{topic, strings.TrimSpace(w.failed[topic])})
		case target.messages[topic] != nil:
			res.Replaced++
		default:
			res.Copied++
		}
	}
	return res, nil
}

// connect opens a connection that notices what other clients retain. The first one also receives the stored
// messages, which covers the time since the snapshot.
func (w *writer) connect(ctx context.Context) error {
	first, seen := w.conn == nil, map[string]bool{}
	options := mqtt.SubscribeFilter{NoLocal: true, RetainAsPublished: true}
	if !first {
		w.conn.close(ctx)
		options.RetainHandling = 2
	}
	c, err := w.dial(ctx, func(p *mqtt.Publish) bool {
		if !p.Retain {
			return false
		}
		topic, before := string(p.Topic), len(seen)
		old := w.target.messages[topic]
		if old == nil && w.source.messages[topic] == nil {
			return false
		}
		if old == nil || !bytes.Equal(old.payload, p.Payload) {
			w.changed[topic] = true
		}
		seen[topic] = true
		return len(seen) > before
	})
	if err != nil {
		return err
	}
	w.conn = c
	if c.Connack().RetainUnavailable {
		return errors.New("retained messages are disabled on this broker")
	}
	if err := c.subscribe(ctx, options, w.Filters...); err != nil || !first {
		return err
	}
	return c.settle(ctx, "checking for changes", nil)
}

func (w *writer) write(ctx context.Context, topics []string) error {
	defer func() {
		if w.conn != nil {
			w.conn.close(ctx)
		}
	}()
	if err := w.connect(ctx); err != nil {
		return err
	}
	done := 0
	for batch := range slices.Chunk(topics, batchSize) {
		if err := w.writeBatch(ctx, batch); err != nil {
			return err
		}
		done += len(batch)
		w.Progress("writing", done)
	}
	return nil
}

// writeBatch publishes the messages. If the broker disconnects because of one, such as for too many topic
// levels, it sends them one by one, so that this message does not block the others.
func (w *writer) writeBatch(ctx context.Context, topics []string) error {
	err := w.send(ctx, topics)
	if !errors.Is(err, mqttc.ErrLost) {
		return err
	}
	if err := w.connect(ctx); err != nil {
		return err
	}
	if len(topics) == 1 {
		w.failed[topics[0]] = err.Error()
		return nil
	}
	for one := range slices.Chunk(topics, 1) {
		if err := w.writeBatch(ctx, one); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) send(ctx context.Context, topics []string) error {
	c, awaited := w.conn, 0
	limit := c.Connack().MaximumPacketSize
	c.locked(func() {
		c.acked = 0
		clear(c.refusals)
	})
	for i, topic := range topics {
		m, changed := w.source.messages[topic], false
		if c.locked(func() { changed = w.changed[topic] }); changed || m.expired() {
			continue
		}
		p := m.publish(topic)
		if size := mqtt.PublishSize(mqtt.V5, p); limit > 0 && int64(size) > int64(limit) {
			w.failed[topic] = fmt.Sprintf("the packet has %d bytes, and the target accepts %d", size, limit)
			continue
		}
		limited, cancel := context.WithTimeout(ctx, w.Timeout)
		_, err := c.Send(limited, p, uint64(i))
		cancel()
		if err != nil {
			return fmt.Errorf("publish: %w", err)
		}
		if p.QoS > 0 {
			awaited++
		}
	}
	if ok, err := c.await(ctx, w.Timeout, func() bool { return c.acked == awaited }); err != nil {
		return err
	} else if !ok {
		return fmt.Errorf("wait for acknowledgements: %w", context.DeadlineExceeded)
	}
	c.locked(func() {
		for i, reason := range c.refusals {
			w.failed[topics[i]] = reason
		}
	})
	return c.ping(ctx)
}

// verify fails the topics on which the target has no message, or still the one that was to be replaced. It
// reads again while their number falls, because the last QoS 0 messages may still await their commit.
func (w *writer) verify(ctx context.Context, topics []string) error {
	absent := map[string]bool{}
	for _, topic := range topics {
		if w.failed[topic] == "" && !w.changed[topic] {
			absent[topic] = true
		}
	}
	for before := -1; len(absent) > 0 && len(absent) != before; {
		before = len(absent)
		err := w.scan(ctx, "verifying", 2, w.Filters, func(topic string, p *mqtt.Publish) {
			if old := w.target.messages[topic]; old == nil || old.difference(newMessage(p), mqtt.V5) != "" {
				delete(absent, topic)
			}
		})
		if err != nil {
			return err
		}
	}
	for topic := range absent {
		w.failed[topic] = "published, but not found afterwards: check the target's ACL rules and limits"
	}
	return nil
}
