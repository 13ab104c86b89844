package report

import (
	"encoding/base64"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Message is a message that waits for a session, as one node tells another and flotilla inspect shows it.
type Message struct {
	Seq    uint64 `json:"seq"`
	Topic  string `json:"topic"`
	QoS    byte   `json:"qos"`
	Retain bool   `json:"retain"`
	State  string `json:"state"` // queued, sent, received
	// Payload is empty if it is large: see PayloadBytes.
	Payload      []byte     `json:"payload"`
	PayloadBytes int        `json:"payload_bytes,omitempty"`
	PublishedAt  *time.Time `json:"published_at"`
	ExpiresAt    *time.Time `json:"expires_at"`
	Warning      string     `json:"warning,omitempty"`
}

// View is what operators see of it.
func (m *Message) View() view.InboxMessage {
	return view.InboxMessage{
		Seq: m.Seq, Topic: m.Topic, QoS: m.QoS, Retain: m.Retain, State: m.State, PayloadBytes: max(len(m.Payload), m.PayloadBytes),
		PayloadBase64: base64.StdEncoding.EncodeToString(m.Payload), PublishedAt: m.PublishedAt, ExpiresAt: m.ExpiresAt,
		Warning: m.Warning,
	}
}

// Inbox reads what waits for a session, and changes nothing.
func Inbox(m *state.Shard, info *state.SessionInfo, most int) ([]Message, error) {
	if info.InboxMessages == 0 {
		return nil, nil
	}
	ref := command.SessionRef{SessionKey: info.Key, Epoch: info.Epoch}
	p, err := m.Peek(ref, 0, most, 1<<20)
	if err != nil {
		return nil, fmt.Errorf("read the session queue: %w", err)
	}
	out := make([]Message, 0, len(p.Deliveries))
	for i := range p.Deliveries {
		d := &p.Deliveries[i]
		st := Message{
			Seq: d.Seq, Topic: string(d.Msg.Topic), QoS: d.QoS, Retain: d.Retain, State: view.StateQueued, Payload: d.Msg.Payload, PayloadBytes: d.Msg.PayloadSize(),
			PublishedAt: Time(d.Msg.PublishedAt), ExpiresAt: Time(d.ExpiresAt),
		}
		if err := mqtt.CheckControlCharacters(d.Msg.Topic, d.Msg.Props); err != nil {
			st.Warning = err.Error() + ", which some clients reject"
		}
		switch {
		case d.State == state.Received:
			st.State = view.StateReceived
		case d.Seq <= info.SentTo:
			st.State = view.StateSent
		}
		out = append(out, st)
	}
	return out, nil
}
