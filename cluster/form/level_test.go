package form

import (
	"slices"
	"sync"
	"testing"
)

// A level of 0 stands for a release that states none. n1 proposes the list.
func TestInitialMembersStateTheirLevels(t *testing.T) {
	ids := []string{"n1", "n2", "n3"}
	for _, levels := range [][]uint32{{25, 25, 25}, {26, 25, 27}, {25, 25, 0}, {0, 25, 25}} {
		f := &formingNodes{servers: map[string]*HelloServer{}}
		var runs []func()
		for i, id := range ids {
			fm, h := f.node(t, t.TempDir(), id, 3, []string{"n1:7400", "n2:7400", "n3:7400"})
			fm.Self.FeatureLevel, fm.Cfg.JoinToken, h.Secret = levels[i], "secret", "secret"
			h.Set(fm.Hello())
			runs = append(runs, func() {
				if err := fm.Run(t.Context(), h); err != nil {
					t.Error(err)
					return
				}
				for k, n := range fm.Identity.Agreed.Nodes() {
					want := levels[k]
					if levels[i] == 0 || k != i && n.FeatureLevel == 0 && slices.Contains(levels, 0) {
						want = 0 // the list has passed through an older node
					}
					if n.FeatureLevel != want {
						t.Errorf("%v: %s records level %d for %s, want %d", levels, id, n.FeatureLevel, n.ID, want)
					}
				}
			})
		}
		var wg sync.WaitGroup
		for _, run := range runs {
			wg.Go(run)
		}
		wg.Wait()
	}
}
