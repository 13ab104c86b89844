package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func TestUsernamesNeedAShareAndTheirLevel(t *testing.T) {
	for level, want := range map[uint32]bool{local.FeatureUsernames - 1: false, local.FeatureUsernames: true} {
		gw, _ := atLevel(t, level)
		for _, shares := range [][]uint32{nil, {1}} {
			o := state.Originated{Will: true, Username: "alice"}
			gw.completeOrigin(&o, command.OriginKey{}, publish.MatchOf(&router.Match{Shares: shares}))
			if o.Message.KeepUsername != (want && shares != nil) {
				t.Errorf("level %d, shares %v: %+v", level, shares, o.Message)
			}
		}
		subs := supported([]command.Subscription{{Terms: command.ShareTerms{Identify: true, Username: true}}}, level)
		if got := subs[0].Terms; !got.Identify || got.Username != want {
			t.Errorf("level %d: terms %+v", level, got)
		}
	}
}
