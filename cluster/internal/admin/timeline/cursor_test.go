package timeline

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

func TestOpenRangeIncludesNodesWhoseClocksAreAhead(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		now := r.now().Sub(r.start)
		r.add("n1", now-time.Second, journal.Record{Kind: journal.Connected, Client: "dev"})
		r.add("n2", now+5*time.Second, journal.Record{Kind: journal.Connected, Client: "dev"})
		r.add("n3", now+10*time.Second, journal.Record{Kind: journal.Connected, Client: "dev"})
		for until, want := range map[time.Time][]string{{}: {"n1", "n2", "n3"}, r.now(): {"n1"}} {
			eachPaging(t, want, func(f view.HistoryFilter) (nodes []string, _ string) {
				f.Client, f.Until = "dev", until
				h, err := r.ClientHistory(t.Context(), f)
				if err != nil {
					t.Fatal(err)
				}
				for _, record := range h.Records {
					nodes = append(nodes, record.Node)
				}
				return nodes, h.NextCursor
			})
		}
	})
}
