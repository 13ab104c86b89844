package amqp

import (
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

const (
	// smallBodyBytes is below any practical max_message_size.
	smallBodyBytes = 4096
	// maxForbidden bounds Sink.forbidden, which is emptied when it is full.
	maxForbidden = 4096
)

// nextGroup returns the records to publish before waiting for confirms. The broker rejects a message by closing
// the channel, which loses the confirms of earlier messages that it has queued. So a message that it may reject
// forms a group of its own.
func (s *Sink) nextGroup(batch []*sink.Record) []*sink.Record {
	batch = batch[:min(len(batch), maxUnconfirmed)]
	risky := slices.IndexFunc(batch, func(r *sink.Record) bool {
		next := r.Data.(*record)
		return len(next.Body) > s.safeBytes || s.forbidden[next.key]
	})
	if risky < 0 {
		return batch
	}
	return batch[:max(risky, 1)]
}

func (s *Sink) noteAccepted(r *record) {
	s.safeBytes = max(s.safeBytes, len(r.Body))
	delete(s.forbidden, r.key)
}

// noteForbidden remembers the routing key that a rejection names, and reports whether it has found one.
func (s *Sink) noteForbidden(group []*sink.Record, rejection error) bool {
	text := rejection.Error()
	for _, r := range group {
		key := r.Data.(*record).key
		quoted := strconv.Quote("access to topic '" + key + "' in") // the library quotes the broker's text
		if r.Settled() || !strings.Contains(text, quoted[1:len(quoted)-1]) {
			continue
		}
		if len(s.forbidden) == maxForbidden {
			clear(s.forbidden)
		}
		s.forbidden[key] = true
		return true
	}
	return false
}
