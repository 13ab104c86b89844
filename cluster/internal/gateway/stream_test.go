package gateway

import (
	"bytes"
	"errors"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

func TestStreamCursorCanBeCollectedWhileInItsLane(t *testing.T) {
	gw := &Gateway{groups: grouptest.AtLevel(t, local.KnownFeatureLevel)}
	cmd, outcome := command.SetCursor{Ref: command.SessionRef{Epoch: 1}, Filter: "$stream/s", Cursor: "c"}, make(chan error, 1)
	gw.SetCursor(cmd.Ref, cmd.Filter, cmd.Cursor, func(err error) { outcome <- err })
	if got := bytes.Join(gw.cursors.encode(cmd.Ref), nil); !bytes.Equal(got, command.AppendSetCursor(nil, &cmd)) {
		t.Errorf("collected %x", got)
	}
	gw.groups.Lane(1).Reset(0, local.ErrLeaseLost)
	if err := <-outcome; !errors.Is(err, session.ErrUnavailable) || len(gw.cursors.of) > 0 {
		t.Errorf("after a reset: %v, and %v is pending", err, gw.cursors.of)
	}
}
