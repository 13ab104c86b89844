package publish

import (
	"bytes"
	"context"
	"hash/maphash"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// OrderKeys returns the keys by which a client's message is ordered, or nil. QoS 0 is never ordered by a key.
func (m Match) OrderKeys(msg *command.Message) []router.OrderKey {
	if msg.QoS == 0 || planted("order-key-per-topic") {
		return nil
	}
	return m.routes.OrderKeys
}

// SharesKey reports whether the matched topic has the same value for one of the keys of another topic.
func (m Match) SharesKey(topic []byte, keys []router.OrderKey, other []byte) bool {
	return slices.ContainsFunc(keys, func(k router.OrderKey) bool {
		levels := command.KeyLevels(k.Levels)
		return slices.Contains(m.routes.OrderKeys, k) && bytes.Equal(levels.AppendKey(nil, topic), levels.AppendKey(nil, other))
	})
}

// newTurn returns the turn of a message with keys, which has yet to be taken.
func (s *Sequencer) newTurn(m *Message, path Path) *turn {
	publisher := maphash.Comparable(s.seed, command.SessionRef{SessionKey: command.SessionKey{Tenant: m.Tenant, ClientID: m.Publisher}, Epoch: m.Epoch})
	t := &turn{turns: s.turnsOf(publisher), flow: m.Flow, resendsRefused: m.stopsAtRefusal(), path: path, topic: maphash.Bytes(s.seed, m.Topic)}
	t.places = t.firstPlace[:0]
	var buf [128]byte
	for _, k := range m.Keys {
		value := maphash.Bytes(s.seed, command.KeyLevels(k.Levels).AppendKey(buf[:0], m.Topic))
		line := maphash.Comparable(s.seed, [...]uint64{publisher, maphash.String(s.seed, k.Filter), k.Levels, value})
		t.places = append(t.places, place{turn: t, line: line})
	}
	return t
}

func (s *Sequencer) turnsOf(publisher uint64) *turns { return &s.turns[publisher%uint64(len(s.turns))] }

// AwaitTurn is for a message with keys that goes to the shard of its session. It blocks until the message may go there,
// or returns its failure. The caller must pass the outcome to the returned function in place of done, in both cases.
// Until then the message keeps its flow unfinished, so that the will follows it.
func (s *Sequencer) AwaitTurn(ctx context.Context, m *Message, done func(session.Outcome)) (func(session.Outcome), *session.Outcome) {
	t, flow := s.newTurn(m, viaSession), m.Flow
	flow.hold()
	return t.endBefore(func(out session.Outcome) {
		flow.release()
		done(out)
	}), t.await(ctx)
}

// Confirming counts a resent QoS 2 message that the session holds, until the result is called in place of done.
func (s *Sequencer) Confirming(ref command.SessionRef, done func(session.Outcome)) func(session.Outcome) {
	t := s.resendTurn(ref, viaSession)
	t.take(func() {})
	return t.endBefore(done)
}

// AwaitConfirmed waits for the messages of a connection that Confirming counts. It fails if one of them does.
func (s *Sequencer) AwaitConfirmed(ctx context.Context, ref command.SessionRef) error {
	t := s.resendTurn(ref, Relay) // it follows no other path before that has ended
	defer t.end(session.Outcome{})
	if failure := t.await(ctx); failure != nil {
		return failure.Err
	}
	return nil
}

// resendTurn returns a turn in the line of a connection's resent messages.
func (s *Sequencer) resendTurn(ref command.SessionRef, path Path) *turn {
	publisher := maphash.Comparable(s.seed, ref)
	t := &turn{turns: s.turnsOf(publisher), path: path}
	t.places = append(t.firstPlace[:0], place{turn: t, line: publisher})
	return t
}
