package state

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestQoS0LeavesPartOfTheBacklogToAcknowledgedMessages(t *testing.T) {
	for _, l := range []originList{{bytes: maxOriginBacklog - 32<<20}, {partBytes: maxOriginPartBytes - 1<<30}} {
		for qos := range byte(3) {
			if full := l.fullFor(&command.Message{QoS: qos, Body: command.Body{Size: 1}}); full != (qos == 0) {
				t.Errorf("full for QoS %d with %d bytes and %d in parts: %v", qos, l.bytes, l.partBytes, full)
			}
		}
	}
}
