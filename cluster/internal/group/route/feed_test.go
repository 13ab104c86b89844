package route

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/router"
)

// fakeGateways collects frames and answers them when told.
type fakeGateways struct {
	frames []sentFrame
}

type sentFrame struct {
	node  string
	frame Frame
	done  func(error)
}

func (g *fakeGateways) SendRoutes(node string, f Frame, done func(error)) {
	g.frames = append(g.frames, sentFrame{node, f, done})
}

// answer replies to every frame for node and returns how many there were.
func (g *fakeGateways) answer(node string, err error) int {
	var rest, mine []sentFrame
	for _, f := range g.frames {
		if f.node == node {
			mine = append(mine, f)
		} else {
			rest = append(rest, f)
		}
	}
	g.frames = rest
	for _, f := range mine {
		f.done(err)
	}
	return len(mine)
}

func change(filter string) []router.RouteChange {
	return []router.RouteChange{{Filter: filter, Durable: true}}
}

func newTestFeed(g *fakeGateways, applied uint64) *Feed {
	return NewFeed(1, 3, applied, g, func() (uint64, []router.RouteChange) { return applied, change("dump") }, zap.NewNop())
}

func waited(f *Feed, index uint64) *error {
	unset := errors.New("still waiting")
	got := &unset
	f.whenReached(index, func(err error) { *got = err })
	return got
}

// TestFeedWaitsForEveryGateway_I5: a SUBACK waits for each gateway that is up,
// and not for one that went down.
func TestFeedWaitsForEveryGateway_I5(t *testing.T) {
	g := new(fakeGateways)
	f := newTestFeed(g, 10)
	f.SetGateways(map[string]uint64{"a": 1, "b": 1}, true)
	g.answer("a", nil)
	g.answer("b", nil)
	f.Publish(11, change("x"))
	w := waited(f, 11)
	g.answer("a", nil)
	if *w == nil {
		t.Fatal("answered before gateway b had applied the route")
	}
	f.SetGateways(map[string]uint64{"a": 1}, true) // b is marked down
	if *w != nil {
		t.Fatalf("still waits for a gateway that is down: %v", *w)
	}
	if w := waited(f, 11); *w != nil {
		t.Fatal("a filter that is routed everywhere must wait for nobody")
	}
}

// TestFeedNewLeaderWaitsForTheDump_I5: a new leader waits for the changes that the
// leader before had under way, although it has sent no change itself yet (case 5).
func TestFeedNewLeaderWaitsForTheDump_I5(t *testing.T) {
	g := new(fakeGateways)
	f := newTestFeed(g, 10)
	f.SetGateways(map[string]uint64{"a": 1}, false)
	w := waited(f, 9)
	g.answer("a", nil)
	if *w == nil {
		t.Fatal("answered before the set of gateways was read linearizably")
	}
	f.SetGateways(map[string]uint64{"a": 1, "b": 4}, true)
	if *w == nil {
		t.Fatal("answered before a gateway that the view revealed had the dump")
	}
	g.answer("b", nil)
	if *w != nil {
		t.Fatalf("did not answer after all gateways had the dump: %v", *w)
	}
}

// TestFeedBrokenGatewayGetsADump_I20: after an error nothing counts until a
// whole dump was applied, so that no change is skipped.
func TestFeedBrokenGatewayGetsADump_I20(t *testing.T) {
	g := new(fakeGateways)
	f := newTestFeed(g, 10)
	f.SetGateways(map[string]uint64{"a": 1}, true)
	g.answer("a", nil)
	f.Publish(11, change("x"))
	f.Publish(12, change("y"))
	first, second := g.frames[0], g.frames[1]
	g.frames = nil
	first.done(errors.New("link broke"))
	second.done(nil) // the answer to a later change must not hide the loss
	if w := waited(f, 12); *w == nil {
		t.Fatal("a lost change was taken as applied")
	}
	f.RetryUnsynced()
	if len(g.frames) != 1 || !g.frames[0].frame.Reset {
		t.Fatalf("want one dump, got %d frames", len(g.frames))
	}
}

// TestFeedChangeNeverOvertakesADump: changes that are applied while a dump is on its way follow it.
func TestFeedChangeNeverOvertakesADump(t *testing.T) {
	g := new(fakeGateways)
	var f *Feed
	f = NewFeed(1, 3, 10, g, func() (uint64, []router.RouteChange) {
		f.Publish(11, change("x")) // applied by the log while the dump is taken
		return 10, change("dump")
	}, zap.NewNop())
	f.SetGateways(map[string]uint64{"a": 1}, true)
	var order []string
	for len(g.frames) > 0 { // a change waits until the gateway has the dump
		for _, s := range g.frames {
			order = append(order, fmt.Sprint(s.frame.Index, s.frame.Reset))
		}
		g.answer("a", nil)
	}
	if got, want := fmt.Sprint(order), "[10 true 11 false]"; got != want {
		t.Fatalf("frames went out as %s, want %s", got, want)
	}
}

// TestRouteFramesFit_I27: long names of shares make neither a dump nor the
// change of one entry outgrow a frame, and a gateway has all of both.
func TestRouteFramesFit_I27(t *testing.T) {
	shares := make([]router.ShareGroup, 64)
	for i := range shares {
		shares[i].Name = fmt.Sprint(i, strings.Repeat("x", 990))
	}
	var old, fresh []router.RouteChange
	for i := range 70 {
		old = append(old, router.RouteChange{Filter: fmt.Sprint("old/", i), Groups: shares})
		fresh = append(fresh, router.RouteChange{Filter: fmt.Sprint("new/", i), Groups: shares})
	}
	g := new(fakeGateways)
	f := NewFeed(1, 3, 10, g, func() (uint64, []router.RouteChange) { return 10, old }, zap.NewNop())
	f.SetGateways(map[string]uint64{"a": 1}, true)
	f.Publish(11, fresh)
	r := NewTable()
	r.Begin(1)
	for len(g.frames) > 0 {
		for _, s := range g.frames {
			if size := len(AppendFrame(nil, &s.frame)); size > peer.MaxPayload {
				t.Errorf("a frame of index %d has %d bytes", s.frame.Index, size)
			}
			if err := r.Handle(&s.frame); err != nil {
				t.Fatal(err)
			}
		}
		g.answer("a", nil)
	}
	if r.Table.Len() != 140 || r.Table.Index(1) != 11 {
		t.Errorf("the gateway has %d of 140 filters, as of %d", r.Table.Len(), r.Table.Index(1))
	}
}

// TestRoutesRefuseOlderLeaders: frames of a deposed leader, of another
// incarnation, and changes without a dump are refused.
func TestRoutesRefuseOlderLeaders(t *testing.T) {
	r := NewTable()
	r.Expect(2)
	r.Begin(5)
	steps := []struct {
		name string
		f    Frame
		ok   bool
	}{
		{"change before the dump", Frame{Shard: 1, Term: 2, Incarnation: 5, Index: 8, Changes: change("a"), Last: true, Seq: 1}, false},
		{"dump for another incarnation", Frame{Shard: 1, Term: 2, Incarnation: 4, Index: 8, Reset: true, Last: true}, false},
		{"first part of a dump", Frame{Shard: 1, Term: 2, Incarnation: 5, Index: 8, Reset: true, Changes: change("a")}, true},
		{"last part of a dump", Frame{Shard: 1, Term: 2, Incarnation: 5, Index: 8, Last: true, Changes: change("b")}, true},
		{"change", Frame{Shard: 1, Term: 2, Incarnation: 5, Index: 9, Last: true, Changes: change("c"), Seq: 1}, true},
		{"change of an older leader", Frame{Shard: 1, Term: 1, Incarnation: 5, Index: 10, Last: true, Changes: change("d"), Seq: 2}, false},
		{"change of a newer leader without its dump", Frame{Shard: 1, Term: 3, Incarnation: 5, Index: 10, Last: true, Changes: change("e"), Seq: 2}, false},
	}
	for _, s := range steps {
		if err := r.Handle(&s.f); (err == nil) != s.ok {
			t.Fatalf("%s: got %v", s.name, err)
		}
	}
	for topic, want := range map[string]bool{"a": true, "b": true, "c": true, "d": false, "e": false} {
		if got := len(r.Table.Match("", []byte(topic)).Durable) > 0; got != want {
			t.Errorf("topic %s is routed: %v, want %v", topic, got, want)
		}
	}
	if r.Missing() != 1 || r.Whole.Load() {
		t.Errorf("missing %d of 2 shards, want 1; whole %v", r.Missing(), r.Whole.Load())
	}
	if err := r.Handle(&Frame{Shard: 2, Term: 1, Incarnation: 5, Index: 1, Reset: true, Last: true}); err != nil || !r.Whole.Load() {
		t.Errorf("the view is not whole after the last dump: %v", err)
	}
	r.Begin(6) // a new incarnation must be synchronised before it routes
	if r.Whole.Load() {
		t.Error("the view of the last incarnation counts for the next")
	}
}

func TestRouteFrameRoundTrip(t *testing.T) {
	in := Frame{Shard: 3, Term: 9, Incarnation: 77, Index: 1 << 40, Reset: true, Changes: []router.RouteChange{
		{Tenant: "t", Filter: "a/+", Durable: true, Nodes: []router.NodeRoute{{Node: "n1", Incarnation: 5, Any: true}, {Node: "n2", Incarnation: 6, Transient: true}}},
		{Filter: "#", Groups: []router.ShareGroup{{Name: "g", Nodes: []router.ShareNode{{Node: "n1", Incarnation: 5, Members: 3}}}, {Name: "h"}}},
		{Filter: "k/#", Groups: []router.ShareGroup{{Name: "g", Keyed: true, KeyLevels: 1 << 63}, {Name: "h"}, {Name: "i", Keyed: true}}},
	}}
	raw := AppendFrame(nil, &in)
	out, err := DecodeFrame(raw)
	if err != nil || fmt.Sprint(out) != fmt.Sprint(in) {
		t.Fatalf("got %v, %v\nwant %v", out, err, in)
	}
	for i := range raw {
		if _, err := DecodeFrame(raw[:i]); err == nil {
			t.Fatalf("a frame cut at byte %d was accepted", i)
		}
	}
}

// holedSender is a gateway behind a link that has no room for one frame.
type holedSender struct {
	r      *Table
	n, bad int
}

func (s *holedSender) SendRoutes(_ string, f Frame, done func(error)) {
	if s.n++; s.n == s.bad {
		done(peer.ErrBusy)
		return
	}
	done(s.r.Handle(&f))
}

// TestDumpWithoutAPart_I5: a gateway never takes a dump for whole if a part of
// it was lost. It gets the dump again.
func TestDumpWithoutAPart_I5(t *testing.T) {
	all := make([]router.RouteChange, 5*partRecords)
	for i := range all {
		all[i] = router.RouteChange{Filter: fmt.Sprint("f/", i), Durable: true}
	}
	for bad := 1; bad <= 5; bad++ {
		r := NewTable()
		r.Begin(5)
		r.Expect(1)
		f := NewFeed(1, 3, 10, &holedSender{r: r, bad: bad}, func() (uint64, []router.RouteChange) { return 10, all }, zap.NewNop())
		f.SetGateways(map[string]uint64{"g": 5}, true)
		f.Publish(11, []router.RouteChange{{Filter: "new", Durable: true}})
		if r.Whole.Load() {
			t.Errorf("part %d is lost, and the gateway serves with %d filters", bad, r.Table.Len())
		}
		f.RetryUnsynced()
		if !r.Whole.Load() || r.Table.Len() != len(all) {
			t.Errorf("after the next dump: whole %v, %d filters", r.Whole.Load(), r.Table.Len())
		}
	}
}

// TestLostTailOfADump_I5: the next change does not end a dump of which the last part was lost.
func TestLostTailOfADump_I5(t *testing.T) {
	r := NewTable()
	r.Begin(5)
	r.Expect(1)
	first := Frame{Shard: 1, Term: 2, Incarnation: 5, Index: 8, Reset: true, Changes: []router.RouteChange{{Filter: "a", Durable: true}}}
	change := Frame{Shard: 1, Term: 2, Incarnation: 5, Index: 9, Last: true, Seq: 1, Changes: []router.RouteChange{{Filter: "c", Durable: true}}}
	if err := r.Handle(&first); err != nil {
		t.Fatal(err)
	}
	if err := r.Handle(&change); err == nil || r.Whole.Load() {
		t.Errorf("a change in the middle of a dump: %v, whole %v", err, r.Whole.Load())
	}
}

func TestGatewaysShareOneDump(t *testing.T) {
	g, dumps := &fakeGateways{}, 0
	f := NewFeed(1, 3, 7, g, func() (uint64, []router.RouteChange) { dumps++; return 7, change("dump") }, zap.NewNop())
	f.SetGateways(map[string]uint64{"a": 1, "b": 1, "c": 1}, true)
	if f.RetryUnsynced(); dumps != 1 || len(g.frames) != 3 {
		t.Errorf("%d dumps were built for %d frames, want 1 for 3", dumps, len(g.frames))
	}
}

func TestLocalGatewayGetsTheDumpLast(t *testing.T) {
	for _, local := range []string{"a", "b", "c"} {
		g := &fakeGateways{}
		f := newTestFeed(g, 7)
		f.Local = local
		f.SetGateways(map[string]uint64{"a": 1, "b": 1, "c": 1}, true)
		if len(g.frames) != 3 || g.frames[2].node != local {
			t.Errorf("the leader on %s sent %+v", local, g.frames)
		}
	}
}
