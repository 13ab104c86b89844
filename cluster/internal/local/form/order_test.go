package form

import (
	"fmt"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestMembersAdoptTheProposedOrder_I21: the order of the list decides who votes at first. Members that would
// choose different orders, as different versions do, all store that of the proposer.
func TestMembersAdoptTheProposedOrder_I21(t *testing.T) {
	for newer, want := range map[string]string{"n1": "n3n1n2", "n2": "n1n2n3"} {
		f := &formingNodes{servers: map[string]*HelloServer{}}
		var wg sync.WaitGroup
		for i := range 3 {
			id := fmt.Sprint("n", i+1)
			fm, h := f.node(t, t.TempDir(), id, 3, []string{"n1:7400", "n2:7400", "n3:7400"})
			if id == newer {
				fm.VoterOrder = func([]command.Node) []command.NodeID { return []command.NodeID{"n3", "n1", "n2"} }
			}
			wg.Go(func() {
				if err := fm.Run(t.Context(), h); err != nil {
					t.Error(err)
					return
				}
				got := ""
				for _, m := range fm.Identity.Agreed.Members {
					got += m.ID
				}
				if got != want {
					t.Errorf("%s is newer: %s agreed to %s, want %s", newer, id, got, want)
				}
			})
		}
		wg.Wait()
	}
}
