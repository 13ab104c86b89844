package access

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

func TestOnlyItsRestoreResumesATenant(t *testing.T) {
	half := command.Tenant{ID: "acme", State: command.TenantSuspended, Restoring: 7}
	if got, err := edited(&roster.Roster{}, half, &view.TenantChange{Suspended: new(true)}); err != nil || got.Restoring != 7 {
		t.Errorf("suspend: %+v, %v", got, err)
	}
	if got, err := edited(&roster.Roster{}, half, &view.TenantChange{Suspended: new(false)}); err == nil {
		t.Errorf("resume: %+v", got)
	}
	got, err := edited(&roster.Roster{}, half, &view.TenantChange{Suspended: new(false), Restored: true})
	if err != nil || got.Restoring != 0 || got.State != command.TenantActive {
		t.Errorf("the end of the restore: %+v, %v", got, err)
	}
}
