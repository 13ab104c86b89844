package admin_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A later version has held the cluster at this version's level, and was rolled back.
func TestFinalizeEndsAHoldAfterARollback(t *testing.T) {
	clustertest.Simulate(t, testFinalizeEndsAHoldAfterARollback)
}

func testFinalizeEndsAHoldAfterARollback(t *testing.T) {
	n, _ := clustertest.StartCounted(t, clustertest.MemberConfig(t, "a"))
	hold := command.AppendSet(nil, &command.Set{Setting: setting.Hold(n.Groups.View())})
	if _, err := n.CommitRoster(t.Context(), hold); err != nil {
		t.Fatal(err)
	}
	for _, dryRun := range []bool{true, false} {
		_, err := n.FinalizeUpgrade(t.Context(), dryRun)
		if held := setting.Held(n.Groups.View()); err != nil || held != dryRun {
			t.Errorf("dry run %v: held %v, %v", dryRun, held, err)
		}
	}
}
