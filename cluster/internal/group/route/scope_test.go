package route

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/router"
)

func TestKey(t *testing.T) {
	for name, want := range map[string]string{
		"a/b": "a/b", "a/b/": "a/b", "a/b/c": "a/b", "a/b/#": "a/b", "a/b/+/c": "a/b", "/a/b": "/a", "a/": "a/", "//": "/",
		"": "", "a": "", "a/#": "", "a/+/c": "", "+/b": "", "#": "", "$SYS/b/c": "",
	} {
		if key, ok := Key(name, 2); ok != (want != "") || ok && key != want {
			t.Errorf("the key of %q is %q, %v, want %q", name, key, ok, want)
		}
	}
}

// TestKeyedFilterMatchesOnlyItsKey checks the rule on which coverage rests, for all names of up to four levels.
func TestKeyedFilterMatchesOnlyItsKey(t *testing.T) {
	names := []string{"a", "b", "", "+", "#"}
	for from := 0; len(names) < 700; from++ {
		for _, level := range names[:5] {
			names = append(names, names[from]+"/"+level)
		}
	}
	for _, filter := range names {
		for _, topic := range names {
			if router.CheckFilter(filter, 0, 0) != nil || router.HasWildcard(topic) || topic == "" || !router.Matches(filter, []byte(topic)) {
				continue
			}
			for levels := range 5 {
				want, keyed := Key(filter, levels)
				if got, ok := Key(topic, levels); keyed && (!ok || got != want) {
					t.Fatalf("with %d levels, %q matches %q, whose key is %q", levels, filter, topic, got)
				}
			}
		}
	}
}

func scopeOf(keys ...string) *Scope {
	s := &Scope{Levels: map[string]int{"": 2}}
	for _, key := range keys {
		s.Slots.Add(router.Slot("", key))
	}
	return s
}

// scopedPair is one feed and one table, with the wire format between them.
type scopedPair struct {
	feed   *Feed
	table  *Table
	index  uint64
	routes []router.RouteChange
	dumps  int
}

func newScopedPair(scope *Scope, filters ...string) *scopedPair {
	p := &scopedPair{table: NewTable(), index: 1}
	for _, f := range filters {
		p.routes = append(p.routes, router.RouteChange{Filter: f, Durable: true})
	}
	p.table.Begin(1)
	p.table.Expect(1)
	p.feed = NewFeed(1, 1, 1, p, func() (uint64, []router.RouteChange) { p.dumps++; return p.index, p.routes }, zap.NewNop())
	p.want(scope)
	p.feed.SetGateways(map[string]uint64{"n": 1}, true)
	return p
}

func (p *scopedPair) SendRoutes(_ string, f Frame, done func(error)) {
	got, err := DecodeFrame(AppendFrame(nil, &f))
	if err == nil {
		err = p.table.Handle(&got)
	}
	done(err)
}

func (p *scopedPair) want(scope *Scope) { p.feed.SetScopes(map[string]*Scope{"n": scope}) }

func (p *scopedPair) publish(c router.RouteChange) {
	p.index++
	p.feed.Publish(p.index, []router.RouteChange{c})
}

func (p *scopedPair) expect(t *testing.T, want ...string) {
	t.Helper()
	if got := p.table.Table.Len(); got != len(want) {
		t.Fatalf("the table has %d routes, want %q", got, want)
	}
	for _, route := range want {
		n := strings.IndexByte(route, ':') + 1 // The names of these tenants end with a colon.
		tenant, filter := route[:n], route[n:]
		matches := p.table.Table.Explain(tenant, []byte(strings.ReplaceAll(filter, "+", "any")))
		if !slices.ContainsFunc(matches, func(e router.Explained) bool { return e.Change.Filter == filter }) {
			t.Fatalf("the table lacks %q", route)
		}
	}
}

func TestFeedSendsOnlyItsScope(t *testing.T) {
	p := newScopedPair(scopeOf("d/1"), "d/1/a", "d/2/a", "d/+/a")
	p.publish(router.RouteChange{Filter: "d/1/b", Durable: true})
	p.publish(router.RouteChange{Filter: "d/2/b", Durable: true})
	p.publish(router.RouteChange{Tenant: "other:", Filter: "d/2/b", Durable: true})
	p.publish(router.RouteChange{Filter: "d/2/a", Durable: true, Groups: []router.ShareGroup{{Name: "g"}}})
	p.expect(t, "d/+/a", "d/1/a", "d/1/b", "d/2/a", "other:d/2/b")
	p.publish(router.RouteChange{Filter: "d/2/a", Durable: true}) // the shared subscription ends
	p.publish(router.RouteChange{Filter: "d/2/c", Durable: true})
	p.expect(t, "d/+/a", "d/1/a", "d/1/b", "other:d/2/b")
	if !p.table.Reaches(map[uint32]uint64{1: p.index}) || p.feed.Behind() != 0 {
		t.Error("a change outside the scope did not advance the table, so a fenced node would never route again")
	}
	for topic, want := range map[string]bool{"d/1/a": true, "d/1": true, "d": true, "d/2/a": false} {
		if _, complete := p.table.Match("", []byte(topic)); complete != want {
			t.Errorf("the match of %s is complete: %v", topic, complete)
		}
	}
}

func TestSlotsAreGainedAtOnceAndLostLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newScopedPair(scopeOf("d/1"), "d/1/a", "d/2/a", "d/3/a")
		for range Linger / time.Second {
			p.want(scopeOf("d/2"))
			p.expect(t, "d/1/a", "d/2/a")
			time.Sleep(time.Second)
		}
		p.want(scopeOf("d/2"))
		p.expect(t, "d/2/a")
		p.want(nil)
		p.expect(t, "d/1/a", "d/2/a", "d/3/a")
		if p.want(nil); p.dumps != 4 {
			t.Errorf("%d dumps for four scopes", p.dumps)
		}
	})
}

func TestTableCoversWhatAllShardsCover(t *testing.T) {
	table := NewTable()
	table.Begin(1)
	table.Expect(2)
	dump := func(shard uint32, index uint64, scope *Scope) error {
		return table.Handle(&Frame{Shard: shard, Term: 1, Incarnation: 1, Index: index, Reset: true, Last: true, Scope: scope})
	}
	covered := func() string {
		return fmt.Sprint(table.Complete("", []byte("d/1/a")), table.Complete("", []byte("d/2/a")))
	}
	for i, step := range []struct {
		shard uint32
		scope *Scope
		want  string
	}{
		{1, nil, "true true"}, {2, scopeOf("d/1"), "true false"}, {1, scopeOf("d/2"), "false false"},
		{2, scopeOf("d/1", "d/2"), "false true"},
	} {
		if err := dump(step.shard, 5, step.scope); err != nil || covered() != step.want {
			t.Fatalf("step %d: %v; covered: %s, want %s", i, err, covered(), step.want)
		}
	}
	if err := dump(1, 4, nil); err == nil || covered() != "false true" {
		t.Errorf("an outdated dump, whose routes the table ignores: %v; covered: %s", err, covered())
	}
}

func TestScopeSurvivesTheWire(t *testing.T) {
	f := Frame{Shard: 1, Reset: true, Changes: []router.RouteChange{}, Scope: scopeOf("a", "b")}
	f.Scope.Levels["acme.1"] = 16
	b := AppendFrame(nil, &f)
	if got, err := DecodeFrame(b); err != nil || !reflect.DeepEqual(got, f) {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := DecodeFrame(b[:len(b)-1]); err == nil {
		t.Error("a truncated scope was accepted")
	}
}
