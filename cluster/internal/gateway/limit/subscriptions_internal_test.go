package limit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// TestJoinOneOfTooManyShares_I16: who joins a share that is there adds none, also where subscriptions at the
// same time have made more than the limit.
func TestJoinOneOfTooManyShares_I16(t *testing.T) {
	l := &Guard{routes: route.NewTable()}
	c := router.RouteChange{Tenant: "", Filter: "jobs"}
	for i := range sharesOfFilter + 1 {
		c.Groups = append(c.Groups, router.ShareGroup{Name: fmt.Sprintf("g%04d", i)})
	}
	l.routes.Table.Reset(1, 1, []router.RouteChange{c})
	if err := l.AdmitShares("", []command.Subscription{{Filter: "$share/g0000/jobs", QoS: 1}}); err != nil {
		t.Errorf("a member of a share that exists: %v", err)
	}
	if err := l.AdmitShares("", []command.Subscription{{Filter: "$share/new/jobs", QoS: 1}}); err == nil {
		t.Error("a new share is let in")
	}
}

// TestLongNamesOfShares_I27: names that are as long as a topic may be at most do not outgrow a frame
// together.
func TestLongNamesOfShares_I27(t *testing.T) {
	l := &Guard{routes: route.NewTable()}
	var subs []command.Subscription
	for i := range 30 {
		subs = append(subs, command.Subscription{Filter: fmt.Sprintf("$share/%d%s/jobs", i, strings.Repeat("x", 60_000)), QoS: 1})
	}
	if err := l.AdmitShares("", subs[:15]); err != nil {
		t.Errorf("0.9 MB of names: %v", err)
	}
	if err := l.AdmitShares("", subs); err == nil {
		t.Error("1.8 MB of names are let in")
	}
}
