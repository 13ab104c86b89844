package route

import (
	"errors"
	"slices"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/router"
)

var errHeld = errors.New("held")

// switching is the table of a gateway whose only shard has routes for the topics "stays" and "moves".
type switching struct {
	*Table
	adopted int
}

func newSwitching(t *testing.T) *switching {
	s := &switching{Table: NewTable()}
	s.Expect(1)
	s.Begin(1)
	if err := *s.dump(1, 0, "stays", "moves"); err != nil || !s.Whole.Load() {
		t.Fatal(err)
	}
	return s
}

// dump sends a dump through the codec. The result is errHeld until the table replies.
func (s *switching) dump(shard, generation uint32, filters ...string) *error {
	f := Frame{Shard: shard, Term: 1, Incarnation: 1, Index: 10 + uint64(generation), Reset: true, Last: true, Generation: generation}
	for _, filter := range filters {
		f.Changes = append(f.Changes, change(filter)...)
	}
	f, got := DecodeFrame(AppendFrame(nil, &f))
	if got == nil {
		got = errHeld
		s.Receive(&f, func(err error) { got = err })
	}
	return &got
}

func (s *switching) follow(generations ...uint32) {
	s.Follow(append([]uint32{0}, generations...), func() { s.adopted++ })
}

func (s *switching) expect(t *testing.T, topic string, shards ...uint32) {
	t.Helper()
	if got := s.Table.Table.Match("", []byte(topic)).Durable; !slices.Equal(got, shards) {
		t.Fatalf("%q goes to the shards %v, want %v", topic, got, shards)
	}
}

func TestParentsNewRoutesWaitForTheChild_I1(t *testing.T) {
	s := newSwitching(t)
	s.follow(1, 1)
	parent := s.dump(1, 1, "stays")
	s.expect(t, "moves", 1)
	if !errors.Is(*parent, errHeld) || s.adopted != 0 || !s.Whole.Load() {
		t.Fatalf("before the child's dump: %v, %d switches", *parent, s.adopted)
	}
	if child := s.dump(2, 1, "moves"); *child != nil || *parent != nil || s.adopted != 1 {
		t.Fatalf("child %v, parent %v, %d switches", *child, *parent, s.adopted)
	}
	s.expect(t, "moves", 2)
	s.expect(t, "stays", 1)
	if s.Overlaps() || !s.Whole.Load() {
		t.Error("the table has not settled")
	}
	if old := s.dump(1, 0, "stays", "moves"); !errors.Is(*old, errStale) {
		t.Errorf("a dump from before the split: %v", *old)
	}
}

// A confirmation releases SUBACKs, and a floor that is reached lets the gateway route. Neither may happen
// before the gateway sends to the child.
func TestChildIsConfirmedOnlyAfterTheSwitch_I5(t *testing.T) {
	s := newSwitching(t)
	second := s.dump(2, 1, "moves") // the view has no split yet
	s.follow(2, 1, 2)
	if !errors.Is(*second, errHeld) || s.Reaches(map[uint32]uint64{2: 1}) {
		t.Fatalf("with one of two new shards: %v", *second)
	}
	if third := s.dump(3, 2); *third != nil || *second != nil || s.adopted != 1 {
		t.Fatalf("%v, %v, %d switches", *second, *third, s.adopted)
	}
	s.expect(t, "moves", 1, 2)
	if !s.Overlaps() {
		t.Error("the table has the parent's old routes, and does not say so")
	}
	late := Frame{Shard: 1, Term: 1, Incarnation: 1, Index: 20, Last: true, Seq: 1, Generation: 2}
	if err := s.Handle(&late); err == nil {
		t.Error("a change of the new generation was applied to the old routes")
	}
}

func TestLargeDumpBlocksNeitherItsLinkNorTheLease(t *testing.T) {
	s := newSwitching(t)
	var install func()
	s.Go = func(fn func()) { install = fn }
	got := errHeld
	s.Receive(&Frame{Shard: 1, Term: 2, Incarnation: 1, Index: 20, Reset: true, Changes: change("stays")}, func(error) {})
	s.Receive(&Frame{Shard: 1, Term: 2, Incarnation: 1, Index: 20, Last: true, Changes: change("new")}, func(err error) { got = err })
	if install == nil || !errors.Is(got, errHeld) {
		t.Fatalf("the caller installed the dump itself: %v", got)
	}
	if s.Mu.TryLock() {
		t.Fatal("a later frame could overtake the dump")
	}
	if !s.Reaches(nil) {
		t.Error("a gateway without floors may not renew its lease")
	}
	if install(); got != nil {
		t.Fatal(got)
	}
	s.expect(t, "new", 1)
	s.expect(t, "stays", 1)
	s.expect(t, "moves")
}

func TestHeldDumpsAreAnswered(t *testing.T) {
	s := newSwitching(t)
	first := s.dump(1, 1)
	second := s.dump(1, 1)
	if !errors.Is(*first, errStale) {
		t.Errorf("a dump that was replaced: %v", *first)
	}
	s.follow(2, 1, 2)
	child := s.dump(2, 1)
	s.follow(2, 2, 2, 2)
	if !errors.Is(*child, errStale) {
		t.Errorf("the dump of a child that has split again: %v", *child)
	}
	s.Begin(0)
	if !errors.Is(*second, errStale) || s.adopted != 1 {
		t.Errorf("after the end of the incarnation: %v, %d switches", *second, s.adopted)
	}
	if s.Begin(2); s.Missing() != 4 {
		t.Errorf("the next incarnation waits for %d shards, want 4", s.Missing())
	}
}

func TestTrimLeavesEachShareOnce(t *testing.T) {
	m := &router.Match{Durable: []uint32{1, 3}, Shares: []uint32{1, 3}, Groups: []router.ShareRoute{
		{Shard: 1, Name: "moves", Filter: "t"}, {Shard: 1, Name: "stays", Filter: "t"}, {Shard: 3, Name: "moves", Filter: "t"},
	}}
	parent := func(shard uint32) uint32 { return shard - 1 }
	for shards, want := range map[uint32][]uint32{1: {1, 1}, 3: {1, 3}} {
		got := Trim(m, shards, parent)
		if len(got.Groups) != 2 || got.Groups[0].Shard != want[0] || got.Groups[1].Shard != want[1] || got.Groups[0].Name == got.Groups[1].Name {
			t.Errorf("%d shards: %+v", shards, got.Groups)
		}
		if want = slices.Compact(want); !slices.Equal(got.Durable, want) || !slices.Equal(got.Shares, want) {
			t.Errorf("%d shards: %+v", shards, got)
		}
	}
}

func TestFeedStartsOverAfterACut_I5(t *testing.T) {
	g := new(fakeGateways)
	var generation uint32
	during := func() {}
	f := NewFeed(1, 3, 10, g, func() (uint64, []router.RouteChange) { during(); return 10 + uint64(generation), nil }, zap.NewNop())
	f.Current = func() (uint32, bool) { return generation, true }
	f.SetGateways(map[string]uint64{"a": 1}, true)
	g.answer("a", nil)

	during = func() { generation = 1 }
	f.SetGateways(map[string]uint64{"a": 1, "b": 1}, true)
	if len(g.frames) != 0 {
		t.Fatalf("a dump that overlapped the cut was sent: %+v", g.frames[0].frame)
	}
	if !f.Follow(11) || f.Follow(12) {
		t.Fatal("Follow must report the change once")
	}
	f.RetryUnsynced()
	if len(g.frames) != 2 || !g.frames[0].frame.Reset || g.frames[0].frame.Generation != 1 {
		t.Fatalf("sent %+v, want a dump of generation 1 for each gateway", g.frames)
	}
	w := waited(f, 11)
	if g.answer("b", nil); *w == nil || f.Confirmed(1) {
		t.Fatal("a gateway with the old routes counts as up to date")
	}
	if g.answer("a", nil); *w != nil || !f.Confirmed(1) || f.Confirmed(2) {
		t.Fatalf("after both dumps: %v", *w)
	}
}
