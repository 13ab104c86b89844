package form

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// TestRemovedFounderIsRefused: an empty disk under the certificate or the id of a node
// that was removed is told so, and does not wait for a cluster that never takes it.
func TestRemovedFounderIsRefused_I25(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	fm, h := f.node(t, t.TempDir(), "n4", 3, []string{"n1:7400"})
	fm.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		return nil, fmt.Errorf("dial peer %s: %w", addr, &transport.RefusedError{Status: transport.StatusRemoved, ClusterID: "c1"})
	}
	if err := fm.Run(t.Context(), h); !errors.Is(err, local.ErrIdentity) || !strings.Contains(err.Error(), "n4 was removed") {
		t.Errorf("ended with %v", err)
	}
}

// TestJoiningOnlyItselfIsRefused: a node whose --join names only itself would wait for ever.
func TestJoiningOnlyItselfIsRefused(t *testing.T) {
	for _, c := range []struct {
		expect int
		join   []string
		formed bool
		ok     bool
	}{
		{0, []string{"10.0.0.1:7400"}, false, false},
		{3, []string{"10.0.0.1:7400"}, false, false},
		{1, []string{"10.0.0.1:7400"}, false, true},
		{0, []string{"10.0.0.1:7400"}, true, true},
		{0, []string{"10.0.0.1:7400", "10.0.0.2:7400"}, false, true},
		{0, nil, false, true},
	} {
		cfg, id := local.Config{ClusterAddr: "10.0.0.1:7400", BootstrapExpect: c.expect, Join: c.join}, &Identity{}
		if c.formed {
			id.Agreed = &Agreement{}
		}
		if err := NeedsOthers(&cfg, id); (err == nil) != c.ok || err != nil && !errors.Is(err, local.ErrConfig) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// TestJoinerIgnoresAnAnswerWithoutACluster: an older member that has just restarted admits a node before it
// knows the cluster's ID. A joiner that stored this answer would refuse every peer for good.
func TestJoinerIgnoresAnAnswerWithoutACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &formingNodes{servers: map[string]*HelloServer{}}
		_, member := f.node(t, t.TempDir(), "n1", 0, nil)
		knows := time.Now().Add(3 * time.Second)
		member.Admit = func(*Hello) Hello {
			agreed := &Agreement{}
			if time.Now().After(knows) {
				agreed.ClusterID = "c1"
			}
			return Hello{Self: member.Get().Self, Formed: true, Admitted: true, Agreed: agreed}
		}
		fm, h := f.node(t, t.TempDir(), "n2", 0, []string{"n1:7400"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := fm.Run(ctx, h); err != nil || fm.Identity.ClusterID() != "c1" {
			t.Errorf("%v, in cluster %q", err, fm.Identity.ClusterID())
		}
	})
}
