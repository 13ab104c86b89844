package msgtime

import (
	"encoding/hex"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const hour = 3_600_000

// start returns a new process whose wall clock is ahead by skew ms.
func start(node string, skew int64) *Clocks {
	return NewClocks(node, func() int64 { return time.Now().UnixMilli() + skew })
}

// reads lets c read its peers, over links that take 10 ms in each direction.
func reads(t *testing.T, c *Clocks, peers ...*Clocks) {
	for _, p := range peers {
		if c.Begin(p.node) {
			c.Read(p.node, func() ([]byte, error) {
				time.Sleep(10 * time.Millisecond)
				defer time.Sleep(10 * time.Millisecond)
				return p.Answer(t.Context(), nil)
			})
		}
	}
}

// startAll starts the nodes of skews, and returns a, which has read the others.
func startAll(t *testing.T, skews map[string]int64) *Clocks {
	a := start("a", skews["a"])
	for node, skew := range skews {
		reads(t, a, start(node, skew))
	}
	return a
}

func TestWallClocksMeasureAFullStop_I12(t *testing.T) {
	type skews = map[string]int64
	right, nodes := skews{"a": 0, "b": 0, "c": 0}, []string{"a", "b", "c"}
	for name, c := range map[string]struct {
		before, after skews
		late          int64 // -1: unknown
	}{
		"right clocks":                 {right, right, 0},
		"constant errors":              {skews{"a": hour, "b": -hour, "c": 0}, skews{"a": hour, "b": -hour}, 0},
		"the leader jumps ahead":       {right, skews{"a": hour, "b": 0}, 0},
		"one of three jumps back":      {right, skews{"a": -hour, "b": 0, "c": 0}, 0},
		"one of two jumps back":        {right, skews{"a": -5000, "b": 0}, 5000},
		"no quorum":                    {right, skews{"a": 0}, -1},
		"a node without an anchor":     {skews{"a": -hour, "b": 0}, skews{"a": 0, "c": 0}, 0},
		"the only anchor is corrected": {skews{"a": -hour}, right, 60_040},
	} {
		synctest.Test(t, func(t *testing.T) {
			old := startAll(t, c.before)
			rec := Decode(old.Record(nodes, 0).Encode())
			time.Sleep(time.Minute)
			a := startAll(t, c.after)
			if _, ok := a.ByUptime(rec); ok {
				t.Errorf("%s: a new process counts as a survivor", name)
			}
			offset, ok := a.ByWallClocks(rec, nodes, 2)
			if late := old.Uptime() - a.Uptime() - offset; ok != (c.late >= 0) || ok && (late < c.late || late > c.late+25) {
				t.Errorf("%s: late by %d ms (%v), want %d", name, late, ok, c.late)
			}
		})
	}
}

func TestSurvivorNeedsNoWallClock_I12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, b, nodes := start("a", 0), start("b", 0), []string{"a", "b"}
		reads(t, old, b)
		rec := old.Record(nodes, 0)
		time.Sleep(time.Hour)
		if later := old.Record(nodes, 0); len(later) != 1 || !rec.Covers(later) {
			t.Errorf("the record after an hour without readings is %v", later)
		}
		a := start("a", hour)
		b.wall = a.wall
		reads(t, a, b)
		for _, c := range []*Clocks{a, b} {
			offset, ok := c.ByUptime(rec)
			if late := old.Uptime() - c.Uptime() - offset; !ok || late < 0 || late > 25 {
				t.Errorf("%s is late by %d ms (%v)", c.node, late, ok)
			}
			if rec.Covers(c.Record([]string{c.node}, offset)) {
				t.Errorf("the old record covers %s", c.node)
			}
		}
	})
}

func FuzzDecode(f *testing.F) {
	golden := Record{{Node: "n1", sample: sample{process: 1, uptime: 2, wall: 300}, at: 4}}.Encode()
	if got := hex.EncodeToString([]byte(golden)); got != "01026e310102ac0204" {
		f.Fatalf("the encoding has changed to %s", got)
	}
	f.Add(golden)
	f.Add(golden[:5])
	f.Fuzz(func(t *testing.T, s string) {
		if rec := Decode(s); !slices.Equal(rec, Decode(rec.Encode())) {
			t.Errorf("%v does not survive encoding", rec)
		}
	})
}
