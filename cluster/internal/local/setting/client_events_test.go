package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestNoShardBeginsWithClientEvents(t *testing.T) {
	v := &state.ControlView{Settings: map[string]string{keyClientEvents: "true"}}
	if !Current(v).ClientEvents || Formed(v).ClientEvents {
		t.Errorf("current %+v, formed %+v", Current(v), Formed(v))
	}
}
