package timeline

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
)

func (r *rig) drops(ctx context.Context, t *testing.T, f view.DropFilter) (h view.DropHistory, items []string) {
	t.Helper()
	h, err := r.DropHistory(ctx, f)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range h.Drops {
		items = append(items, strings.Join(strings.Fields(fmt.Sprintln(d.Count, d.Tenant, d.LostBy, d.Client, d.Share, d.Publisher, d.Reason)), " "))
	}
	return h, items
}

func TestDropsAreAddedUpByWhoLostThem(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		const share, full = "$share/work/jobs/#", recording.InboxFull
		for i, rec := range []journal.Record{
			{Client: "slow", Publisher: "meter", Reason: full},
			{Client: "slow", Reason: full, Flags: journal.Summary, Count: 8},
			{Client: "slow", Reason: full, Tenant: "acme.1", Count: 8},
			{Client: share, Flags: journal.Shared, Reason: "purged", Count: 7},
			{Client: "worker", Share: share, Flags: journal.Shared, Reason: "share_uncertain", Count: 6},
			{Publisher: "meter", Reason: "taken_over", Detail: recording.BeforeRouting, Count: 5},
			{Publisher: "meter", Reason: recording.RetainedFull, Flags: journal.Retain, Count: 4},
			{Publisher: "meter", Reason: "qos0_slow", Flags: journal.Summary, Count: 3},
			{Kind: journal.Expired, Client: "away", Reason: recording.Expired},
			{Client: share, Flags: journal.Shared, Reason: recording.DeadLetter},
			{Client: share, Flags: journal.Shared, Reason: recording.RepeatedID},
			{Kind: journal.Delivered, Client: "slow"},
		} {
			if rec.Kind == 0 {
				rec.Kind = journal.Dropped
			}
			r.add(fmt.Sprint("n", 1+i%3), time.Duration(i+1)*time.Second, rec)
		}
		all := []string{
			"9 default client slow inbox_full", "8 acme client slow inbox_full", "7 default queue " + share + " purged",
			"6 default client worker " + share + " share_uncertain", "5 default unrouted meter taken_over",
			"4 default retained meter retained_full", "3 default unknown meter qos0_slow", "1 default client away expired",
		}
		for f, want := range map[view.DropFilter][]string{
			{}: all, {Reason: full}: all[:2], {Client: "slow"}: all[:1], {Share: share}: all[2:4], {Client: "meter"}: all[4:5],
			{Node: "n3"}: {all[1], all[4], all[7]}, {Since: r.start.Add(8 * time.Second)}: all[6:],
		} {
			if h, got := r.drops(t.Context(), t, f); !slices.Equal(got, want) || h.Unlisted != 0 || len(h.Missing) != 0 {
				t.Errorf("%+v:\n got %q, %d unlisted, missing %v\nwant %q", f, got, h.Unlisted, h.Missing, want)
			}
		}
		h, got := r.drops(t.Context(), t, view.DropFilter{Limit: 1})
		if len(got) != 1 || h.Unlisted != 34 || h.Recorded[full] != 17 || h.Drops[0].Last.Sub(h.Drops[0].First) != time.Second {
			t.Errorf("with a limit of 1: %+v", h)
		}
		h, got = r.drops(view.WithTenant(t.Context(), "acme.1"), t, view.DropFilter{})
		if !slices.Equal(got, all[1:2]) || !maps.Equal(h.Recorded, map[string]uint64{full: 8}) || len(h.Gaps) != 0 {
			t.Errorf("a tenant sees %+v", h)
		}
	})
}

func TestDropsSayWhatIsUnknown(t *testing.T) {
	inRig(t, func(t *testing.T, r *rig) {
		answer := r.askDrops
		r.askDrops = func(ctx context.Context, node string, body []byte) ([]byte, error) {
			if node == "n2" {
				return nil, peer.ErrLinkDown
			}
			return answer(ctx, node, body)
		}
		for range maxSearches {
			r.nodes["n3"].searches.acquire(t.Context())
		}
		h, _ := r.drops(t.Context(), t, view.DropFilter{})
		raw, _ := json.Marshal(h)
		for _, want := range []string{`"n2","reason":"the node cannot be reached"`, `"not_searched"`, "records of quiet"} {
			if !strings.Contains(string(raw), want) {
				t.Errorf("%s is missing from %s", want, raw)
			}
		}
		if h, _ := r.drops(t.Context(), t, view.DropFilter{Node: "n9"}); len(h.Missing) != 1 || h.Missing[0].Node != "n9" {
			t.Errorf("an unknown node is not reported: %+v", h.Missing)
		}
	})
}

func TestDropCountsAreBoundedAndTheirTotalsAreNot(t *testing.T) {
	const clients = 2 * maxDropBytes / dropOverhead
	a := dropAnswer{Totals: map[string]uint64{}, byKey: map[dropKey]*dropCount{}}
	for i := range clients {
		rec := &journal.Record{Client: fmt.Sprint(i), Reason: "slow", At: 1}
		a.count(dropKeyOf(rec), rec)
	}
	h := mergeDrops(map[string]*dropAnswer{"n1": &a}, clients)
	if len(h.Drops) > clients/2 || h.Recorded["slow"] != clients || int(h.Unlisted)+len(h.Drops) != clients {
		t.Errorf("%d of %d clients are listed, %d are unlisted, and the totals are %v", len(h.Drops), clients, h.Unlisted, h.Recorded)
	}
}
