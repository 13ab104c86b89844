package session

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestQueuedMessageOutlivesItsFrame(t *testing.T) {
	frame := (&command.Message{Topic: []byte("t"), Publisher: "meter", QoS: 1}).Append(nil)
	var m command.Message
	if err := m.Decode(frame); err != nil {
		t.Fatal(err)
	}
	kept := cloneMessage(&m)
	clear(frame)
	if kept.Publisher != "meter" || string(kept.Topic) != "t" {
		t.Errorf("the message is from %q to %q", kept.Publisher, kept.Topic)
	}
}
