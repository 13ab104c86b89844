package partial

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// A request has at most requestBytes, unless it has only one message. Each message and subscription counts itemBytes
	// more than its size, which bounds their number.
	requestBytes, itemBytes, requestEntries = 2 << 20, 256, 1000
	// maxMessageBytes is what fits into a request in base64, and maxPropertyBytes is the import's limit.
	maxMessageBytes, maxPropertyBytes = 17 << 20, 1 << 20
	// A page of a queue is read from the backup at once.
	pageMessages, pageBytes = 1000, 1 << 20
)

// tooLarge reports whether no request can carry a message.
func tooLarge(m *command.Message) bool {
	return m.PayloadSize()+len(m.Props) > maxMessageBytes || len(m.Props) > maxPropertyBytes
}

func (r *run) refuseTooLarge(kind Kind, owner string, m *command.Message) {
	r.leave(kind, Refused, 1, "%s: the message to %.200q has over %d MiB, or properties of over %d MiB",
		owner, m.Topic, maxMessageBytes>>20, maxPropertyBytes>>20)
}

// convert returns a message with its whole payload and its original expiry interval.
func (s *shard) convert(m *command.Message) (*view.ImportMessage, error) {
	out := &view.ImportMessage{
		Topic: string(m.Topic), Payload: m.Payload, Properties: m.Props, QoS: m.QoS, Retain: m.Retain,
		Publisher: m.Publisher, Username: m.Username, StreamPlace: uint64(m.Place),
	}
	if m.PublishedAt != 0 {
		out.PublishedAt = time.UnixMilli(m.PublishedAt).UTC()
	}
	if id := m.ID; !id.IsZero() {
		out.ID = id[:]
	}
	if m.HasExpiry {
		out.ExpiryS = new(m.Expiry)
	}
	for i := uint32(0); uint64(len(out.Payload)) < m.Body.Size; i++ {
		part, err := s.BodyPart(m.Body.ID, i)
		if err != nil {
			return nil, fmt.Errorf("the payload for %.200q in the backup: %w", m.Topic, err)
		}
		out.Payload = append(out.Payload, part...)
	}
	return out, nil
}

// age gives a message what is left of its expiry interval, and reports whether it has expired. expiresAt is 0 for never.
func (r *run) age(s *shard, m *view.ImportMessage, expiresAt int64) (expired bool) {
	if expiresAt == 0 {
		m.ExpiryS = nil
		return false
	}
	left := s.until(expiresAt, r.opt.Now())
	if m.ExpiryS != nil { // otherwise the time comes from a setting, which applies again
		m.ExpiryS = new(wholeSeconds(left))
	}
	return left == 0
}

func wholeSeconds(ms int64) uint32 { return uint32(min((ms+999)/1000, math.MaxUint32)) }

func sizeOf(m *view.ImportMessage) int {
	return itemBytes + len(m.Topic) + len(m.Publisher) + len(m.Username) + len(m.Payload) + len(m.Properties)
}

func (r *run) restoreRetained(ctx context.Context, s *shard) error {
	if !r.Whole() && r.Part.Retained == "" {
		return nil
	}
	prefix := ""
	if !r.Whole() && r.As != "" {
		prefix = r.As + "/"
	}
	b, number := batch{run: r, from: r.source("retained", s.ID(), r.Part.Retained, prefix, r.Label)}, uint32(0)
	err := s.SavedRetained(r.tenant.ID, r.Part.Retained, func(info *state.RetainedInfo) error {
		if number++; tooLarge(&info.Msg) {
			r.refuseTooLarge(Retained, "retained messages", &info.Msg)
			return nil
		}
		m, err := s.convert(&info.Msg)
		if err != nil {
			return err
		}
		if m.Topic = prefix + m.Topic; r.age(s, m, info.ExpiresAt) {
			r.leave(Retained, Expired, 1, "retained message %.200q", m.Topic)
			return nil
		}
		return b.add(ctx, view.ImportEntry{Number: number, Retained: m}, sizeOf(m), func(res *view.ImportResult) {
			r.settle(Retained, res, "retained message %.200q", m.Topic)
		})
	})
	if err != nil {
		return err
	}
	return b.flush(ctx)
}
