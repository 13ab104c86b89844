package limit

import (
	"fmt"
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

// No queue grows enough to be a cause by itself, except in the last case.
func TestShortageSumsUpSimilarQueues(t *testing.T) {
	const least = 1 << 20
	for name, c := range map[string]struct {
		filter                string // of each device
		before, after, single int64
		want                  string
	}{
		"small queues":            {filter: "commands/%d", after: 1 << 10, want: "commands/+"},
		"large queues":            {filter: "commands/%d", before: least, after: least + 1<<10, want: "commands/+"},
		"beside other topics":     {filter: "devices/%d/commands", after: 1 << 10, want: "devices/+/commands"},
		"an ID as a first level":  {filter: "%d/commands/#", after: 1 << 10, want: "+/commands/#"},
		"queues that do not grow": {filter: "commands/%d", before: least, after: least},
		"one queue among them":    {filter: "commands/%d", before: 100, after: 100, single: least, want: "commands/0"},
	} {
		s := newShortage(least)
		var f *finding
		for round, size := range []int64{c.before, c.after} {
			queue := func(id string, bytes int64, filter string) state.Storage {
				return state.Storage{StorageKey: state.StorageKey{Name: id}, Bytes: bytes, Filters: []string{filter}}
			}
			queues := []state.Storage{queue("backend", int64(round)*100, "devices/+/telemetry")}
			for i := range 1000 {
				queues = append(queues, queue(fmt.Sprint(i), size, fmt.Sprintf(c.filter, i)))
			}
			queues[1].Bytes += int64(round) * c.single
			all := map[state.StorageKey]*usage{}
			s.add(all, 1, slices.Values(queues[:500]), true)
			s.add(all, 2, slices.Values(queues[500:]), true)
			f = s.decide(all, refuseFrom, 5*least/2)
		}
		got := ""
		for _, r := range f.refusals {
			got += r.Filter
		}
		if got != c.want {
			t.Errorf("%s: holds back %q, want %q", name, got, c.want)
		}
	}
}

func TestClientIDIsSafeToPaste(t *testing.T) {
	for id, want := range map[string]string{
		"meter-7": "meter-7", "--all": "-- '--all'", "ann's $HOME": `'ann'\''s $HOME'`, "a\nb": "ID",
	} {
		if got := argument(id); got != want {
			t.Errorf("%q is written as %s, want %s", id, got, want)
		}
	}
}
