package session

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The largest packet of MQTT 3.1.1 has no space for the properties of MQTT 5.
func TestSenderRejectsWhatMQTTCannotEncode(t *testing.T) {
	var o outgoing
	o.init(&command.Message{Topic: []byte("t"), Payload: make([]byte, mqtt.MaxRemaining-3)}, 0, false, nil)
	if _, rejected := newParts(t, mqtt.V5, 1).sender.sendLocked(&o, &enforced{allowsAll: true}); rejected != dropTooLarge {
		t.Errorf("rejected as %q", dropNames[rejected])
	}
}
