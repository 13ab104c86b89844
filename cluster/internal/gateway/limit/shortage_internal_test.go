package limit

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestShortageActsOnItsCause(t *testing.T) {
	type sizes struct{ stream, queue int64 }
	for name, c := range map[string]struct {
		before, after sizes
		free          int64
		minority      bool
		refused       string
		shrink        int32
	}{
		"the first step only warns":      {after: sizes{900, 0}, free: 3100},
		"a stream beside a larger queue": {before: sizes{0, 9000}, after: sizes{1100, 9000}, free: 2900, refused: "s"},
		"both grow":                      {before: sizes{3000, 9000}, after: sizes{3500, 9600}, free: 2900, refused: "s"},
		"a slow stream at the last step": {after: sizes{50, 0}, free: 1500, refused: "s"},
		"other files":                    {before: sizes{100, 9000}, after: sizes{100, 9010}, free: 1500},
		"a queue":                        {before: sizes{10, 9000}, after: sizes{10, 11500}, free: 1500, shrink: 3},
		"a queue beside a large stream":  {before: sizes{9000, 0}, after: sizes{9000, 2500}, free: 1500, refused: "q"},
		"a stream that was just deleted": {before: sizes{9000, 0}, after: sizes{0, 500}, free: 2500},
		"a majority has space":           {after: sizes{2500, 0}, free: 1500, minority: true},
	} {
		s := newShortage(1000)
		var f *finding
		for _, size := range []sizes{c.before, c.after} {
			all := map[state.StorageKey]*usage{}
			partition := state.Storage{StorageKey: state.StorageKey{Kind: state.StorageStream}, Bytes: size.stream / 2, Filters: []string{"s"}}
			s.add(all, 1, slices.Values([]state.Storage{partition, partition, {Bytes: size.queue, Filters: []string{"q"}, Drops: true}}), !c.minority)
			f = s.decide(all, stepsAt(c.free, s.least, 0), c.free)
		}
		refused := ""
		for _, r := range f.refusals {
			refused += r.Filter
		}
		if refused != c.refused || f.shrink != c.shrink {
			t.Errorf("%s: refused %q and shrank %d times, want %q and %d", name, refused, f.shrink, c.refused, c.shrink)
		}
	}
}

// A small disk can stay short of space for good. A deleted stream counts only until its space is free again.
func TestShortageForgetsAReclaimedStream(t *testing.T) {
	s := newShortage(1000)
	for i, c := range []struct {
		stream, queue, free int64
		shrink              int32
	}{
		{2400, 0, 1500, 0}, {0, 0, 1500, 0},
		{0, 0, 2100, 0}, {0, 0, 1500, 0}, {0, 0, 2100, 0}, {0, 0, 1500, 0}, {0, 300, 2100, 1}, // not compacted yet
		{0, 0, 3900, 1}, {0, 2400, 1500, 3},
	} {
		all := map[state.StorageKey]*usage{}
		stream := state.Storage{StorageKey: state.StorageKey{Kind: state.StorageStream}, Bytes: c.stream}
		s.add(all, 1, slices.Values([]state.Storage{stream, {Bytes: c.queue, Filters: []string{"q"}, Drops: true}}), true)
		if f := s.decide(all, stepsAt(c.free, s.least, 0), c.free); f.shrink != c.shrink || len(f.refusals) > 0 {
			t.Errorf("%d: refused %v and shrank %d times, want nothing and %d", i, f.refusals, f.shrink, c.shrink)
		}
	}
}
