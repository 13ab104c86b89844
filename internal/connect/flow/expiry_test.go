package flow

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

type expiringSink struct{ sink.None }

func (expiringSink) Store(_ context.Context, batch []*sink.Record) error {
	for _, r := range batch {
		r.Rejected = sink.ErrExpired
	}
	return nil
}

func TestExpiredMessagesAreCountedAndAcknowledged(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.session.Sink = expiringSink{}
		r.put("a b c")
		r.expect(t, Running, "ack:a ack:b ack:c")
		if c := r.session.Counters; c.Expired.Load() != 3 || c.Stored.Load() != 0 {
			t.Errorf("%d expired and %d stored, want 3 and 0", c.Expired.Load(), c.Stored.Load())
		}
	})
}
