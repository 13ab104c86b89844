package history

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// tick returns the start of the nth interval of the tests' day.
func tick(n int) int64 {
	return time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC).UnixMilli() + int64(n)*intervalMS
}

func ticks(from, to int, stepMS int64) window {
	return window{FromMS: tick(from), ToMS: tick(to), StepMS: stepMS}
}

// busy returns a sample with 10 messages and one client.
func busy(n int) *sample {
	return &sample{AtMS: tick(n), Seconds: 10, Clients: 1, CPU: 2.5, Memory: 100, Files: 7, counts: counts{In: 10}}
}

func gateway(n int) string {
	return fmt.Sprintf("edge%s%0*x", command.PoolSeparator, command.SuffixDigits, n)
}

func messages(steps []sample) (n uint64) {
	for _, s := range steps {
		n += s.In
	}
	return n
}

// rig is an archive with its file.
type rig struct {
	*archive
	file archiveFile
	logs *observer.ObservedLogs
}

func openRig(t *testing.T, dir string) *rig {
	core, logs := observer.New(zap.WarnLevel)
	node := local.New("n1", local.Config{DataDir: dir}, zap.New(core), func(err error) { t.Error(err) })
	r := &rig{archive: newArchive(), file: archiveFile{node: node}, logs: logs}
	r.file.load(r.archive)
	t.Cleanup(r.file.close)
	return r
}

// round does what a collector does with the nth sample of the nodes.
func (r *rig) round(n int, nodes ...string) {
	var added []record
	for _, id := range nodes {
		if s := busy(n); r.add(id, s) {
			added = append(added, record{kindAdd, id, s})
		}
	}
	r.prune(tick(n + 1))
	r.file.save(r.archive, added)
}

func TestArchiveCountsEachSampleOnceAcrossRestarts(t *testing.T) {
	dir := t.TempDir()
	for start := range 3 { // the second start reads appended samples, the third a snapshot of them
		r := openRig(t, dir)
		for n := range 20 * (start + 1) {
			r.round(n, "n1", "n2")
		}
		if w := r.wanted("n2", tick(70)+500); w != ticks(20*(start+1), 70, intervalMS) {
			t.Errorf("start %d asks for %+v", start, w)
		}
	}
	r := openRig(t, dir)
	for node, nodes := range map[string]float64{"": 2, "n2": 1} {
		for _, step := range []int64{intervalMS, 3 * intervalMS, coarseMS} {
			w := ticks(0, 60, step)
			got := sum(w, nil, r.steps(node, w)).Points
			want := view.HistoryPoint{
				At: time.UnixMilli(w.ToMS - step), MessagesIn: nodes, Clients: uint64(nodes),
				CPUCores: new(nodes / 4), MemoryBytes: 100 * int64(nodes), OpenFiles: 7 * int64(nodes),
			}
			if int64(len(got)) != coarseMS/step {
				t.Fatalf("node %q, step %d: %d points", node, step, len(got))
			}
			if diff := cmp.Diff(want, got[len(got)-1]); diff != "" {
				t.Errorf("node %q, step %d: %s", node, step, diff)
			}
		}
	}
	if r.logs.Len() > 0 {
		t.Error(r.logs.All())
	}
}

func TestEachStepComesFromTheMostCompleteSource(t *testing.T) {
	early, late := newArchive(), newArchive()
	early.add("n1", busy(0))
	early.add("dead", busy(0))
	for n := range 2 {
		late.add("n1", busy(n))
	}
	w := ticks(0, 3, intervalMS)
	rings := [][]sample{{*busy(0), *busy(1), *busy(2)}, {*busy(1)}}
	var got []uint64
	for _, p := range sum(w, rings, early.steps("", w), late.steps("", w)).Points {
		got = append(got, p.Clients)
	}
	if !slices.Equal(got, []uint64{2, 2, 1}) {
		t.Errorf("clients: %v", got)
	}
}

// Ten gateways run at a time, each for 100 s, until 400 have come and gone.
func TestGatewayChurnIsBoundedAndStaysInTheTotal(t *testing.T) {
	const rounds = 400
	dir := t.TempDir()
	r := openRig(t, dir)
	r.round(-1, "dead")
	for n := range rounds {
		nodes := []string{"n1"}
		for i := range 10 {
			nodes = append(nodes, gateway(n/10*10+i))
		}
		r.round(n, nodes...)
	}
	r = openRig(t, dir)
	w := ticks(0, rounds, coarseMS)
	if got := messages(r.steps("", w)); got != rounds*11*10 {
		t.Errorf("the total has %d messages", got)
	}
	if p := sum(w, nil, r.steps("", w)).Points[0]; p.Clients != 11 || p.MessagesIn != 11 {
		t.Errorf("gateways that ran one after the other are added up: %+v", p)
	}
	if len(r.copies) != maxCopies || r.copies["dead"] == nil || r.copies[gateway(rounds-1)] == nil {
		t.Errorf("%d copies, or the wrong ones", len(r.copies))
	}
	r.round(rounds+kept+100, "n1")
	if len(r.copies) != 1 || len(r.cursors) != 1 {
		t.Errorf("a day later there are %d copies and %d cursors", len(r.copies), len(r.cursors))
	}
}

func TestFileAndCopiesAreBoundedWith200Gateways(t *testing.T) {
	r, nodes := openRig(t, t.TempDir()), []string{}
	for i := range 200 {
		nodes = append(nodes, gateway(i))
	}
	nodes = append(nodes, "n1")
	for n := range 120 { // 3 MiB of records
		r.round(n, nodes...)
	}
	var snapshot bytes.Buffer
	size, err := writeRecords(&snapshot, r.snapshot())
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(r.file.path(fileName))
	if err != nil || info.Size() > int64(size+max(size, minAppended)+maxLine) {
		t.Errorf("the file is %+v, and a snapshot has %d bytes: %v", info, size, err)
	}
	w := ticks(0, 120, intervalMS)
	if len(r.copies) != maxCopies || len(r.steps("n1", w)) != 120 || len(r.steps(gateway(70), w)) != 0 {
		t.Errorf("%d copies, or the wrong ones", len(r.copies))
	}
}

func TestSeriesKeepsOnlyItsLatestSteps(t *testing.T) {
	a := newArchive()
	for n := range kept + 200 {
		a.add("n1", busy(n))
	}
	c, day := a.copies["n1"], ticks(240, kept+200, coarseMS)
	if len(a.total.slots) > kept+60 || len(c.hour.slots) > 366 || len(c.day.slots) > 145 {
		t.Errorf("%d, %d and %d samples", len(a.total.slots), len(c.hour.slots), len(c.day.slots))
	}
	if all, own := messages(a.steps("", day)), messages(a.steps("n1", day)); all != own || all != uint64(kept-40)*10 {
		t.Errorf("the day has %d messages, and %d of n1", all, own)
	}
	if got := a.steps("", window{FromMS: 0, ToMS: math.MaxInt64, StepMS: math.MaxInt64}); len(got) != 0 {
		t.Errorf("a window that ends in the far future has %d steps", len(got))
	}
}

func TestCollectingResumesAfterAClockIsSetBack(t *testing.T) {
	a := newArchive()
	a.add("n1", busy(100*kept))
	if w := a.wanted("n1", tick(1)); w.FromMS > tick(0) || !a.add("n1", busy(0)) || a.add("n1", busy(0)) {
		t.Errorf("the archive asks for %+v, or does not take the sample exactly once", w)
	}
}

func TestDamagedFileLosesOnlyItsDamagedLines(t *testing.T) {
	for name, c := range map[string]struct {
		damage func([]byte) []byte
		want   uint64
	}{
		"a cursor":      {func(b []byte) []byte { b[20] ^= 1; return b }, 100},
		"a digit":       {func(b []byte) []byte { b[bytes.LastIndex(b, []byte(`"in":1`))+5]++; return b }, 90},
		"a torn tail":   {func(b []byte) []byte { return b[:len(b)-9] }, 90},
		"a long line":   {func(b []byte) []byte { return append(append(make([]byte, 3*maxLine), '\n'), b...) }, 100},
		"nothing valid": {func(b []byte) []byte { return bytes.Repeat([]byte{0xff}, len(b)) }, 0},
	} {
		dir := t.TempDir()
		r := openRig(t, dir)
		for n := range 10 {
			r.round(n, "n1")
		}
		path := r.file.path(fileName)
		content, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, c.damage(content), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		r = openRig(t, dir)
		if got := messages(r.steps("", ticks(0, 10, intervalMS))); got != c.want || r.logs.Len() != 1 {
			t.Errorf("%s: %d messages, want %d, and the warnings %v", name, got, c.want, r.logs.All())
		}
		for n := range 11 { // a node that still has its samples fills the loss, and repeats none
			r.round(n, "n1")
		}
		r = openRig(t, dir)
		if got := messages(r.steps("", ticks(0, 11, intervalMS))); got != 110 || r.logs.Len() != 0 {
			t.Errorf("%s: then %d messages, and the warnings %v", name, got, r.logs.All())
		}
	}
}

func TestLostCursorRepeatsNoSample(t *testing.T) {
	a := newArchive()
	a.add("n1", busy(0))
	var file bytes.Buffer
	if _, err := writeRecords(&file, a.snapshot()); err != nil {
		t.Fatal(err)
	}
	file.Bytes()[20] ^= 1
	a = newArchive()
	if damaged, err := a.restore(&file); damaged != 1 || err != nil || a.add("n1", busy(0)) || !a.add("n1", busy(1)) {
		t.Errorf("%d damaged lines, %v, cursors %v", damaged, err, a.cursors)
	}
}

func TestUnwritableFileWarnsOnceAndCatchesUp(t *testing.T) {
	dir := t.TempDir()
	r, obstacle := openRig(t, dir), filepath.Join(dir, fileDir)
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.round(0, "n1")
	r.round(1, "n1")
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	r.round(2, "n1")
	if got := messages(openRig(t, dir).steps("", ticks(0, 3, intervalMS))); got != 30 || r.logs.Len() != 1 {
		t.Errorf("%d messages, and the warnings %v", got, r.logs.All())
	}
}

func TestThreePermanentNodesCollect(t *testing.T) {
	up := []string{gateway(1), "n1", "n2", "n3", "n4"}
	if third, fourth := sources("n3", up), sources("n4", up); !slices.Equal(third, up) || !slices.Equal(fourth, up[4:]) {
		t.Errorf("n3 collects from %v, and n4 from %v", third, fourth)
	}
}

func TestArchiveForgetsAGatewayAfterADay(t *testing.T) {
	const hour = 360 // samples
	r := openRig(t, t.TempDir())
	r.round(0, gateway(0))
	for _, want := range []struct{ hours, cursors, copies int }{{1, 1, 1}, {2, 0, 1}, {24, 0, 1}, {25, 0, 0}} {
		r.round(want.hours * hour)
		if len(r.cursors) != want.cursors || len(r.copies) != want.copies {
			t.Errorf("%d cursors and %d copies, want %+v", len(r.cursors), len(r.copies), want)
		}
	}
}
