package queue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A connector has nothing on disk. So it notes each of its filters in the cluster, as a retained message. An
// instance that starts with other filters learns from the notes which queues it has to read, too.

func (s *Source) hasNotes() bool { return s.connector.From.MQTT == nil }

func (s *Source) notePrefix() string { return "$connect/" + s.connector.Name + "/" }

func (s *Source) noteTopic(filter string) string {
	return fmt.Sprintf("%s%016x", s.notePrefix(), xxhash.Sum64String(filter))
}

// writeNotes notes the filters and asks for all notes. A connector without the right works all the same.
func (f *feed) writeNotes(ctx context.Context) error {
	if !f.hasNotes() {
		return nil
	}
	notes := mqtt.SubscribeFilter{Filter: f.notePrefix() + "+"}
	if f.connected {
		notes.RetainHandling = retainedNever // a later note is that of an instance with a newer file
	}
	_, err := link.Subscribe(ctx, f.client, notes)
	for _, filter := range f.connector.From.Filters {
		if err == nil {
			err = f.note(ctx, filter, filter)
		}
	}
	if !sink.IsRefusal(err) {
		return err
	}
	if !f.connected {
		f.lg.Warn("cannot record the filters in the cluster: change them only while the connector is running",
			zap.String("event", "connector.no_notes"), zap.NamedError("err", err))
	}
	return nil
}

// note writes the note of a filter. An empty text removes it.
func (f *feed) note(ctx context.Context, filter, text string) error {
	if f.client.Connack().RetainUnavailable {
		return sink.Refuse(errors.New("the cluster has retained messages disabled"))
	}
	ctx, cancel := context.WithTimeout(ctx, link.Patience)
	defer cancel()
	p := &mqtt.Publish{Topic: []byte(f.noteTopic(filter)), Payload: []byte(text), QoS: 1, Retain: true}
	ack, err := f.client.Publish(ctx, p)
	if err == nil && ack.Code.Failed() {
		return sink.Refuse(link.Failure(p, ack.Code))
	}
	return err
}

// onNote reports whether a publish is a note.
func (f *feed) onNote(p *mqtt.Publish) bool {
	if p.QoS > 0 || !f.hasNotes() || !bytes.HasPrefix(p.Topic, []byte(f.notePrefix())) {
		return false
	}
	noted := func(filter string) bool { return f.noteTopic(filter) == string(p.Topic) }
	switch filter := string(p.Payload); {
	case filter == "" && slices.ContainsFunc(f.connector.From.Filters, noted):
		// An instance with another file has given up a queue that this one needs kept.
		select {
		case f.renew <- struct{}{}:
		default: // a renewal is due already
		}
	case filter == "" && slices.ContainsFunc(f.Former(), noted):
		f.noteGone.Store(true)
	case p.Retain && !slices.Contains(f.connector.Leave, filter) &&
		noted(filter) && router.CheckFilter(filter, 0, 0) == nil:
		f.addFormer(filter)
	}
	return true
}
