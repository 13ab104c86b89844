package admin

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// StreamMessages reads the messages in a range whose topics match q.Filter, oldest first. A page that is not the
// last may be short or empty.
func (ad *Admin) StreamMessages(ctx context.Context, name string, r view.TimeRange, q view.Query) (view.Page[view.StreamMessage], error) {
	page := view.Page[view.StreamMessage]{Count: -1}
	matches, err := ad.topicMatcher(q.Filter)
	if err != nil {
		return page, err
	}
	if !r.To.IsZero() && r.To.Before(r.From) {
		return page, view.Refuse(view.CodeInvalid, "the time range ends before it starts")
	}
	parts, err := ad.streamPartitions(ctx, name)
	if err != nil {
		return page, err
	}
	scan, err := ad.openScan(ctx, parts, r, q.After)
	if err != nil {
		return page, errorOfStream(name, err)
	}
	page.Next, err = scan.run(ctx, q.Limit, func(p *scannedPartition, d *state.Delivery) (bool, error) {
		if !matches(d.Msg.Topic) {
			return false, nil
		}
		m, err := ad.scannedMessage(ctx, &d.Msg)
		if errors.Is(err, origin.ErrPayloadGone) {
			p.gap++
			return false, nil
		}
		page.Items = append(page.Items, view.StreamMessage{
			Partition: int(p.Partition.Index), Position: p.page.Numbering.Position(d.Seq), Gap: p.gap, StoredMessage: m,
		})
		return true, err
	})
	return page, errorOfStream(name, err)
}

// topicMatcher checks a filter. An empty one matches all topics, including those that start with $.
func (ad *Admin) topicMatcher(filter string) (func(topic []byte) bool, error) {
	if filter == "" {
		return func([]byte) bool { return true }, nil
	}
	return func(topic []byte) bool { return router.Matches(filter, topic) }, ad.checkFilter(filter)
}

// visibleID returns the flotilla-id that subscribers receive, which may be the publisher's.
func visibleID(m *command.Message) (id string) {
	_ = mqtt.ReadProps(terms.Identified(m), func(p mqtt.Property) bool { // the broker has written them
		if p.ID == mqtt.PropUser && string(p.Key) == terms.ID {
			id = string(p.Value)
		}
		return true
	})
	return id
}

// addToResponse reserves the memory for a message in a response that may grow to usual bytes.
func (ad *Admin) addToResponse(ctx context.Context, m *command.Message, usual int) error {
	size, pool := len(m.Topic)+len(m.Props), &ad.Ledger.Deliveries.Responses
	if m.PayloadSize() <= wholeMost {
		size += m.PayloadSize()
	}
	if resource.AddToResponse(ctx, pool, size, usual) != nil {
		return fmt.Errorf("other large responses are using the node's memory for responses, whose limit is %d MiB: %w",
			pool.Limit>>20, view.ErrLimitExceeded)
	}
	return nil
}

// scannedMessage converts a message. It leaves out a payload above wholeMost.
func (ad *Admin) scannedMessage(ctx context.Context, m *command.Message) (out view.StoredMessage, err error) {
	if err := ad.addToResponse(ctx, m, scanPageBytes); err != nil {
		return out, err
	}
	whole := m.Payload
	if m.Body.Size != 0 && m.Body.Size <= wholeMost {
		whole = make([]byte, m.Body.Size)
		if err := payload.ReadFull(m.Content, whole, 0); err != nil {
			return out, err
		}
	}
	out = view.StoredMessage{
		Topic: string(m.Topic), QoS: m.QoS, MessageID: visibleID(m), PublishedAt: dateOf(m.PublishedAt, 0, 0),
		PayloadBytes: m.PayloadSize(), PayloadBase64: base64.StdEncoding.EncodeToString(whole),
	}
	if out.Properties, err = propertiesOf(m.Props); err != nil {
		return out, fmt.Errorf("properties of %q: %w", m.Topic, err)
	}
	return out, nil
}
