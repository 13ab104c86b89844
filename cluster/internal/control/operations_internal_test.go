package control

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestOperationsFollowOneAnother: the newest operation is the one that began last, also if the control leader
// before this one had a clock that is ahead. Who asks for a drain again is told of the one that runs, and not
// of one that was done an hour ago.
func TestOperationsFollowOneAnother(t *testing.T) {
	c := follower(t, grouptest.AtLevel(t, local.KnownFeatureLevel))
	now := time.Now()
	c.Cfg.Clock = func() time.Time { return now }
	put := func(op command.Operation) {
		grouptest.Apply(t, c.groups, command.AppendPutOperation(nil, &command.PutOperation{Operation: op}))
	}
	put(c.ended(c.newOperation("drain", "n1", "", 1), command.OperationDone, "done"))
	now = now.Add(-time.Hour) // another node leads
	again := c.newOperation("drain", "n1", "", 1)
	put(again)
	if got := runningFor(c.groups.View(), "drain", "n1").Operation; got == nil || got.ID != again.ID || got.State != "running" {
		t.Errorf("asked again, a drain that runs is %+v", got)
	}
	if got := c.Operations(); got[0].ID != again.ID || !got[0].StartedAt.Equal(now.Truncate(time.Millisecond)) {
		t.Errorf("the newest operation is %+v", got[0])
	}
}
