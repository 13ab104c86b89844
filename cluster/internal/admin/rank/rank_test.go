package rank

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// page selects on each node and merges the parts, as a cluster does.
func page(t *testing.T, q Query, nodes ...[]view.ClientInfo) view.Page[view.ClientInfo] {
	t.Helper()
	start := func() *Best[view.ClientInfo] {
		b, err := Clients().Select(q)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	all := start()
	for _, clients := range nodes {
		b := start()
		for i := range clients {
			if b.Offer(&clients[i]); len(b.items) > 2*(q.Limit+1) {
				t.Fatalf("%d items are kept for a page of %d", len(b.items), q.Limit)
			}
		}
		all.Merge(b.Part())
	}
	return all.Page()
}

func TestPagesCoverTheSortedListOnce(t *testing.T) {
	nodes := make([][]view.ClientInfo, 3)
	var want []view.ClientInfo
	for i := range 100_000 {
		c := view.ClientInfo{ClientID: fmt.Sprint("c", i*7919%100_000), Node: fmt.Sprint("n", i%3), Inflight: i % 100}
		if nodes[i%3] = append(nodes[i%3], c); c.Inflight >= 96 {
			want = append(want, c)
		}
	}
	slices.SortFunc(want, func(a, b view.ClientInfo) int {
		return cmp.Or(b.Inflight-a.Inflight, strings.Compare(a.ClientID, b.ClientID))
	})
	for _, limit := range []int{700, 1000} { // pages end within ties, and the last one is short or full
		var got []view.ClientInfo
		q := Query{Selection: view.Selection{Sort: "-inflight", Filters: []string{"inflight>=96"}}, Limit: limit}
		for more := true; more; more = q.After != "" {
			p := page(t, q, nodes...)
			if p.Count != 4000 || len(p.Items) != min(limit, 4000-len(got)) || len(p.Items) == 0 {
				t.Fatalf("after %d items: a page of %d, and %d matches", len(got), len(p.Items), p.Count)
			}
			got, q.After = append(got, p.Items...), p.Next
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d: the pages differ from the sorted list", limit)
		}
	}
}

func TestFilters(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	clients := []view.ClientInfo{
		{ClientID: "a", Inflight: 2, Username: "x=y,z", ConnectedAt: noon},
		{ClientID: "b", Inflight: 10, CleanStart: true, ConnectedAt: noon.Add(time.Hour)},
		{ClientID: "c", Inflight: 30, Username: "Meters", ConnectedAt: noon},
	}
	for filters, want := range map[string]string{
		"inflight=10": "b", "inflight!=10": "ac", "inflight<10": "a", "inflight<=10": "ab", "inflight>10": "c",
		"inflight>=10": "bc", "username=": "b", "username=x=y,z": "a", "username~mETER": "c", "clean_start=true": "b",
		"connected_at>2026-03-01T13:30:00+01:00": "b", "inflight>2 clean_start=false": "c",
	} {
		got := ""
		for _, c := range page(t, Query{Selection: view.Selection{Filters: strings.Fields(filters)}, Limit: 9}, clients).Items {
			got += c.ClientID
		}
		if got != want {
			t.Errorf("%s selects %q, want %q", filters, got, want)
		}
	}
	if p := page(t, Query{Selection: view.Selection{Text: "METERS"}, Limit: 9}, clients); len(p.Items) != 1 {
		t.Errorf("the text selects %+v", p.Items)
	}
}

func TestInvalidQueriesAreRefused(t *testing.T) {
	bad := []Query{{After: "n1/c"}, {Selection: view.Selection{Sort: "-"}}, {Selection: view.Selection{Sort: "nothing"}}}
	for _, f := range []string{"", "node", "=n1", "node!n1", "nothing=1", "inflight>x", "inflight=NaN", "inflight~1", "clean_start=1", "connected_at>noon"} {
		bad = append(bad, Query{Selection: view.Selection{Filters: []string{f}}})
	}
	for _, q := range bad {
		var refusal *view.Refusal
		if _, err := Clients().Select(q); !errors.As(err, &refusal) || refusal.Code != view.CodeInvalid {
			t.Errorf("%+v: %v", q, err)
		}
	}
}

func TestEveryFieldOfAClientReadsItsOwnValue(t *testing.T) {
	for i, f := range reflect.VisibleFields(reflect.TypeFor[view.ClientInfo]()) {
		var zero, set view.ClientInfo
		switch v := reflect.ValueOf(&set).Elem().Field(i); v.Kind() {
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Struct:
			v.Set(reflect.ValueOf(time.Unix(1, 0)))
		default:
			v.Set(reflect.ValueOf(1).Convert(f.Type))
		}
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if known, ok := Clients().fields[name]; !ok || known.get(&set) == known.get(&zero) {
			t.Errorf("clients cannot be sorted by %s", f.Name)
		}
	}
}
