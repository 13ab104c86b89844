package gateway

import (
	"context"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestConnectAsksBeforeItTakesOver(t *testing.T) {
	gw, l := withOneLane(t)
	gw.lease, gw.routes = lease.New(), route.NewTable()
	gw.lease.Extend(time.Now(), time.Hour)
	gw.routes.Whole.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // nobody sends what the lane holds
	cmd := &command.Connect{Key: command.SessionKey{ClientID: "c"}, Node: "n1", SeparateCopies: true}
	if _, err := gw.takeSession(ctx, gw.groups.Routing(), cmd, session.Arrival{}); err == nil {
		t.Fatal("connected without a shard")
	}
	var got command.Connect
	if c := inLane(t, l); got.Decode(c.Payload) != nil || !got.AskFirst || !got.AskEnd || !got.SeparateCopies {
		t.Errorf("the lane holds %+v", got)
	}
}
