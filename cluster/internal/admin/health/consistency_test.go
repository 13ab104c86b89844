package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control/member"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestListsNeedALease: a node that may be on the wrong side of a partition gives no answer that must be
// right, and says why. Who asks for a stale one gets it.
func TestListsNeedALease(t *testing.T) {
	groups, held := grouptest.AtLevel(t, local.KnownFeatureLevel), lease.New()
	groups.Cfg.DataDir, groups.Cfg.ClusterAddr = t.TempDir(), "127.0.0.1:0"
	me, err := member.Open(nil, groups, nil, held, &form.Identity{Formed: true}, transport.Proof{})
	if err != nil {
		t.Fatal(err)
	}
	defer me.Port.Close()
	mo := New(Parts{Groups: groups, Lease: held, Member: me})
	if err := mo.CaughtUpFor(false); !errors.Is(err, view.ErrNotCaughtUp) || !strings.Contains(err.Error(), "a quorum of the control group") {
		t.Errorf("without a lease: %v", err)
	}
	if err := mo.CaughtUpFor(true); err != nil {
		t.Errorf("a stale answer: %v", err)
	}
	mo.lease.Extend(time.Now(), time.Minute)
	if err := mo.CaughtUpFor(false); err != nil {
		t.Errorf("with a lease: %v", err)
	}
}
