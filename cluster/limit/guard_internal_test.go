package limit

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestQoS0InboxNeedsItsLevel: messages of QoS 0 go to inboxes from the feature level on at which all nodes
// take them there.
func TestQoS0InboxNeedsItsLevel(t *testing.T) {
	for level, want := range map[uint32]bool{local.FeatureQoS0Inbox - 1: false, local.FeatureQoS0Inbox: true} {
		s := parseSettings(&state.ControlView{FeatureLevel: level, Settings: map[string]string{setting.KeyInboxQoS0Offline: "true"}})
		if got := s.qos0Offline; got != want {
			t.Errorf("level %d: %v", level, got)
		}
	}
}
