package group_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// slowDropFS is a disk on which the deletion of a replica takes until release is closed.
type slowDropFS struct {
	vfs.FS
	disk           *raftfsmtest.Disk
	begun, release chan struct{}
}

func (f slowDropFS) RemoveAll(name string) error {
	if strings.HasSuffix(name, "/groups/1") {
		close(f.begun)
		<-f.release
		f.disk.DropStable(1)
	}
	return f.FS.RemoveAll(name)
}

// TestReplicaThatIsWantedAgainWhileItIsDeleted_I28: a removal that is cancelled gives a node back what it is
// still deleting. The node opens the replica when nothing of the old one is left: half a replica looks like a
// damaged disk.
func TestReplicaThatIsWantedAgainWhileItIsDeleted_I28(t *testing.T) {
	clustertest.Simulate(t, testReplicaThatIsWantedAgainWhileItIsDeleted)
}

func testReplicaThatIsWantedAgainWhileItIsDeleted(t *testing.T) {
	cfg := clustertest.MemberConfig(t, "store")
	cfg.Settings.Shards = 1
	store := clustertest.Start(t, cfg)
	t.Cleanup(func() { clustertest.Stop(t, store) })
	clustertest.WaitReady(t, store)
	own := clustertest.MemberConfig(t, "other", store)
	own.Roles = []string{cluster.RoleGateway} // nothing is placed on it but by this test
	disk := raftfsmtest.NewDisk()
	fs := slowDropFS{disk.FS(), disk, make(chan struct{}), make(chan struct{})}
	own.FS, own.Stable = fs, disk.Stable
	other := clustertest.Start(t, own)
	t.Cleanup(func() { clustertest.Stop(t, other) })
	clustertest.WaitReady(t, other)
	place := func(nodes ...string) {
		t.Helper()
		if err := clustertest.Place(t.Context(), store, 1, nodes...); err != nil {
			t.Fatal(err)
		}
	}
	place("store", "other")
	clustertest.WaitPlaced(t, store, 2)
	place("store")
	<-fs.begun
	place("store", "other")
	clustertest.WaitFor(t, 10*time.Second, "the other node to hear of it", func() string {
		if on := other.Groups.View().Placement[1]; len(on) != 2 {
			return fmt.Sprint(on)
		}
		return ""
	})
	other.Groups.OpenShards(other.Groups.View())
	close(fs.release)
	clustertest.WaitPlaced(t, store, 2)
}
