package event

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestPromotionIsAnEvent(t *testing.T) {
	at := func(promotions string) *state.ControlView {
		return &state.ControlView{ClusterID: "c", Shards: 1, Settings: map[string]string{setting.KeyPromotions: promotions}}
	}
	if got := controlEvents(at("a:0:1"), at("b:1:2,a:0:1")); typesOf(got) != "site.promoted" || got[0].Data["site"] != "b" {
		t.Errorf("a promotion gives %+v", got)
	}
	if got := controlEvents(at("a:0:1"), at("a:0:1")); len(got) > 0 {
		t.Errorf("no change gives %+v", got)
	}
}
