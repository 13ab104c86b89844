package event

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestEventsAreStoredInTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := journal.Open(journal.Config{Dir: t.TempDir()})
		defer j.Close()
		ev := NewLog("n1", 1, func() int64 { return 0 }, NewMetrics(nil))
		ev.StoreIn(j)
		now := time.Now()
		ev.ControlChanged(&state.ControlView{}, &state.ControlView{ClusterID: "c", Index: 2, Clock: now.UnixMilli()})
		ev.Add(&view.Event{Type: "alarm.raised", At: now.Add(time.Second)})
		ev.Add(&view.Event{Type: "session.expired", At: now.Add(2 * time.Second), Tenant: "acme.1", Client: "dev"})
		ev.Add(&view.Event{Type: "client.connected", Client: "dev"})

		stored := func(tenant *string) (out []string) {
			page, err := j.Query(t.Context(), journal.Query{Tenant: tenant})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range page.Records {
				out = append(out, fmt.Sprint(r.Reason, " ", r.ID, " ", strings.Contains(r.Detail, `"tenant":"acme"`)))
			}
			return out
		}
		want := []string{fmt.Sprint("cluster.formed ", controlPos(2, 1), " false"), "alarm.raised 0 false", "session.expired 0 true"}
		if got := stored(nil); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := stored(new("acme.1")); !slices.Equal(got, want[2:]) {
			t.Errorf("the tenant sees %q", got)
		}
		if got := stored(new("")); len(got) > 0 {
			t.Errorf("the default tenant sees %q", got)
		}
	})
}
