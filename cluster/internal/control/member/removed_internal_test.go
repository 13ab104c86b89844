package member

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestWhoMaySayThatANodeWasRemoved: a refusal for another reason, or by another cluster, ends nothing.
func TestWhoMaySayThatANodeWasRemoved(t *testing.T) {
	for _, c := range []struct {
		err  error
		ends bool
	}{
		{nil, false},
		{transport.ErrRemoved, false},
		{&transport.RefusedError{Status: transport.StatusRemoved, ClusterID: "c2"}, false},
		{&transport.RefusedError{Status: transport.StatusBusy, ClusterID: "c1"}, false},
		{fmt.Errorf("dial: %w", &transport.RefusedError{Status: transport.StatusRemoved, ClusterID: "c1"}), true},
	} {
		me := &Self{lease: lease.New(), ident: &form.Identity{Agreed: &form.Agreement{ClusterID: "c1"}}}
		me.groups = grouptest.New(t)
		me.Node = me.groups.Node
		me.formed.Store(true)
		if me.endIfRemoved(c.err) != c.ends || (me.Failure() != nil) != c.ends {
			t.Errorf("%v: ended %v", c.err, !c.ends)
		}
	}
}
