package journal

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func open(t testing.TB, cfg Config) *Journal {
	t.Helper()
	j := Open(cfg)
	t.Cleanup(j.Close)
	return j
}

func ask(t testing.TB, j *Journal, q Query) Page {
	t.Helper()
	p, err := j.Query(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// all follows a query through its pages.
func all(t testing.TB, j *Journal, q Query) (records []Record) {
	t.Helper()
	for {
		p := ask(t, j, q)
		records = append(records, p.Records...)
		if !p.More {
			return records
		}
		q.After = p.Next
	}
}

func gapsOf(p Page, cause GapCause) []Gap {
	return slices.DeleteFunc(slices.Clone(p.Gaps), func(g Gap) bool { return g.Cause != cause })
}

func covered(p Page, cause GapCause, at int64) bool {
	return slices.ContainsFunc(gapsOf(p, cause), func(g Gap) bool { return g.From <= at && at <= g.To })
}

func dirSize(t testing.TB, dir string) (size int64) {
	t.Helper()
	for _, path := range segmentFiles(t, dir, "") {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		size += info.Size()
	}
	return size
}

func segmentFiles(t testing.TB, dir, prefix string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, prefix+"*"+fileSuffix))
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

// noise returns text that does not compress.
func noise(rng *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte('0' + rng.IntN(75))
	}
	return string(b)
}

// pass lets simulated time pass, and waits for the writer.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// flood appends about 100 KiB a second. next fills in each record.
func flood(j *Journal, seconds int, next func(i int, r *Record)) {
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range seconds * 100 {
		r := Record{Detail: noise(rng, 1000)}
		next(i, &r)
		j.Append(&r)
		time.Sleep(10 * time.Millisecond)
	}
	pass(2 * time.Second)
}

func manyPublishers(i int, r *Record) {
	r.Kind, r.Client, r.ID = Published, fmt.Sprint("p", i), uint64(i+1)
}

func TestEveryFieldSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		want := Record{
			At: time.Now().UnixNano(), Kind: Dropped, QoS: 2, Code: 0x97, Flags: Retain | Summary,
			Tenant: "t", Client: "c\x1b[2J", Publisher: "p", Topic: "ä/b", Reason: "inbox_full", Detail: "a sentence",
			User: "u", Address: "10.0.0.1:1", Listener: "l", ID: 1 << 63, Shard: 7, Sequence: 9, PacketID: 65535,
			Size: 1 << 28, Count: 3, Duration: -time.Second,
		}
		j := open(t, Config{Dir: dir})
		j.Append(&want)
		j.Close()
		stopped := time.Now().UnixNano()
		pass(time.Hour)

		p := ask(t, open(t, Config{Dir: dir}), Query{Client: "p", Topic: "ä/b", Tenant: new("t"), Since: want.Time().Add(-time.Hour)})
		if len(p.Records) != 1 {
			t.Fatalf("got %+v", p)
		}
		want.Seq = p.Records[0].Seq
		if diff := cmp.Diff(want, p.Records[0]); diff != "" {
			t.Error(diff)
		}
		if len(gapsOf(p, GapNotRunning)) != len(p.Gaps) || !covered(p, GapNotRunning, stopped+int64(time.Minute)) {
			t.Errorf("gaps after a clean restart: %+v", p.Gaps)
		}
	})
}

func TestLongFieldsAreCutAndStillFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, long := open(t, Config{Dir: t.TempDir()}), strings.Repeat("€", 20_000)
		j.AppendTopic(&Record{Kind: Published, Client: long, Detail: long}, []byte(long))
		got := all(t, j, Query{Client: long, Topic: long})
		if len(got) != 1 || got[0].Flags != Truncated || got[0].Topic != long[:1023] || got[0].Detail != long[:4095] {
			t.Errorf("got %d records: %.200v", len(got), got)
		}
	})
}

func TestAppendDoesNotAllocate(t *testing.T) {
	j, topic := New(Config{Dir: t.TempDir()}), []byte("a/b")
	add := func() { j.AppendTopic(&Record{Kind: Published, Client: "c", Tenant: "t", Size: 5}, topic) }
	for _, state := range []string{"keeps", "drops"} {
		if n := testing.AllocsPerRun(900, add); n != 0 {
			t.Errorf("Append allocates %v times while it %s records", n, state)
		}
		for range 20_000 {
			add()
		}
	}
}

func TestNoisyClientsDoNotDisplaceOthers(t *testing.T) {
	floods := map[string]func(i int, r *Record){
		"a flapping client": func(_ int, r *Record) { r.Kind, r.Client = Disconnected, "noisy" },
		"random logins":     func(i int, r *Record) { r.Kind, r.Client = Rejected, fmt.Sprint("random", i) },
		"a busy publisher":  func(_ int, r *Record) { r.Kind, r.Client, r.Detail = Published, "noisy", r.Detail[:400] },
	}
	for name, next := range floods {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				j := open(t, Config{Dir: dir, MaxSize: 2 << 20})
				j.Append(&Record{Kind: Disconnected, Client: "quiet"})
				j.Append(&Record{Kind: Published, Client: "quiet"})
				j.Append(&Record{Kind: Event, Reason: "node.down"})
				flood(j, 60, next)

				if got := all(t, j, Query{Client: "quiet"}); len(got) != 2 {
					t.Errorf("the quiet client has %d of 2 records", len(got))
				}
				if got := all(t, j, Query{Kinds: KindsOf(Event)}); len(got) != 1 {
					t.Errorf("%d of 1 events are left", len(got))
				}
				p := ask(t, j, Query{Descending: true, Limit: 1})
				if time.Since(p.Records[0].Time()) > 3*time.Second || len(gapsOf(p, GapTrimmed)) != 1 {
					t.Errorf("newest record at %v, gaps %+v", p.Records[0].Time(), p.Gaps)
				}
				j.Close()
				if size := dirSize(t, dir); size > 2<<20 || size < 1<<20 {
					t.Errorf("the files have %d bytes with a limit of 2 MiB", size)
				}
			})
		})
	}
}

func TestEveryMissingRecordIsInAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Dir: t.TempDir(), MaxSize: MinSize}
		j := open(t, cfg)
		var times []int64
		flood(j, 20, func(i int, r *Record) {
			manyPublishers(i, r)
			times = append(times, time.Now().UnixNano())
		})
		j.Close()
		j = open(t, cfg)
		p, kept := ask(t, j, Query{}), map[uint64]bool{}
		for _, r := range all(t, j, Query{}) {
			kept[r.ID] = true
		}
		for i, at := range times {
			if !kept[uint64(i+1)] && !covered(p, GapTrimmed, at) {
				t.Fatalf("record %d is neither kept nor in %+v", i, p.Gaps)
			}
		}
		if kept[1] || covered(p, GapTrimmed, times[len(times)-200]) {
			t.Errorf("kept the oldest: %v; gaps: %+v", kept[1], p.Gaps)
		}
		if p := ask(t, j, Query{Kinds: ClientKinds}); len(gapsOf(p, GapTrimmed)) != 0 {
			t.Errorf("client records have the gaps of message records: %+v", p.Gaps)
		}
	})
}

// disk is a disk that can hang or fail.
type disk struct {
	hang chan struct{} // writes wait until it is closed
	full atomic.Bool
}

type diskFile struct {
	io.WriteCloser
	disk *disk
}

func (d *disk) create(path string) (io.WriteCloser, error) {
	f, err := createFile(path)
	return diskFile{f, d}, err
}

func (f diskFile) Write(b []byte) (int, error) {
	if f.disk.hang != nil {
		<-f.disk.hang
	}
	if f.disk.full.Load() {
		n, _ := f.WriteCloser.Write(b[:len(b)/2])
		return n, syscall.ENOSPC
	}
	return f.WriteCloser.Write(b)
}

func TestHungDiskDropsAndCountsButNeverBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &disk{hang: make(chan struct{})}
		j := open(t, Config{Dir: t.TempDir(), create: d.create})
		const total = 50_000
		for i := range total {
			j.Append(&Record{Kind: Published, Client: "c", Topic: "some/topic"})
			if i == 0 {
				pass(2 * time.Second)
			}
		}
		if p := ask(t, j, Query{}); !covered(p, GapOverload, time.Now().UnixNano()-int64(time.Second)) {
			t.Errorf("while the disk hangs, the gaps are %+v", p.Gaps)
		}
		close(d.hang)
		pass(2 * time.Second)

		kept := len(all(t, j, Query{Kinds: MessageKinds, Limit: MaxLimit}))
		p := ask(t, j, Query{Client: "c", Kinds: MessageKinds | KindsOf(Omitted), Descending: true, Limit: 1})
		gaps := gapsOf(p, GapOverload)
		if len(gaps) != 1 || !gaps[0].Noisy || kept+int(gaps[0].Count) != total {
			t.Fatalf("kept %d of %d records, and the gaps are %+v", kept, total, gaps)
		}
		if r := p.Records[0]; r.Kind != Omitted || r.Reason != "messages" || kept+int(r.Count) != total {
			t.Errorf("the newest record is %+v", r)
		}
		if p := ask(t, j, Query{Tenant: new("other")}); gapsOf(p, GapOverload)[0].Count != 0 {
			t.Errorf("a tenant sees the count of other tenants: %+v", p.Gaps)
		}
	})
}

func TestHungDiskDoesNotPreventShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &disk{hang: make(chan struct{})}
		j := Open(Config{Dir: t.TempDir(), create: d.create})
		j.Append(&Record{Kind: Connected, Client: "c"})
		began := time.Now()
		j.Close()
		if took := time.Since(began); took != closeTimeout {
			t.Errorf("Close took %v", took)
		}
		close(d.hang)
		<-j.done
	})
}

func TestWriteRateIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, rng := t.TempDir(), rand.New(rand.NewPCG(1, 2))
		j := open(t, Config{Dir: dir})
		details := make([]string, 997)
		for i := range details {
			details[i] = noise(rng, 1000)
		}
		const seconds = 5
		for i := range seconds * 20_000 { // 20 MB a second
			j.Append(&Record{Kind: Published, Client: fmt.Sprint(i), Detail: details[i%len(details)]})
			if i%200 == 0 {
				time.Sleep(10 * time.Millisecond)
			}
		}
		synctest.Wait()
		p := streamMessages.policy()
		if size := dirSize(t, dir); size > ((seconds+burstSeconds)*p.rate+int64(stripes*p.buffer))*5/4 || size < seconds*p.rate {
			t.Errorf("wrote %d bytes in %d s", size, seconds)
		}
	})
}

func TestFailedWritesLeaveAGapAndRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := new(disk)
		j := open(t, Config{Dir: t.TempDir(), create: d.create})
		var times []int64
		for i, full := range []bool{false, true, true, false} {
			d.full.Store(full)
			times = append(times, time.Now().UnixNano())
			j.Append(&Record{Kind: Connected, Client: "c", ID: uint64(i)})
			pass(time.Minute)
		}
		p := ask(t, j, Query{Client: "c"})
		if len(p.Records) != 2 || p.Records[1].ID != 3 || !covered(p, GapDiskFull, times[1]) || !covered(p, GapDiskFull, times[2]) {
			t.Errorf("got %+v", p)
		}
	})
}

func TestUnusableDirectoryIsAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		j := open(t, Config{Dir: path})
		j.Append(&Record{Kind: Connected, Client: "c"})
		if p := ask(t, j, Query{}); len(gapsOf(p, GapWriteError)) != 1 {
			t.Errorf("got %+v", p)
		}
	})
}

func TestJournalGivesWayAsTheDiskFills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 100 << 20
		dir := t.TempDir()
		var space atomic.Int64 // that others do not use
		space.Store(1 << 30)
		j := open(t, Config{Dir: dir, Reserve: reserve, DiskFree: func() (int64, error) { return space.Load() - dirSize(t, dir), nil }})
		began := time.Now().UnixNano()
		flood(j, 5, manyPublishers)

		space.Store(reserve)
		pass(time.Second)
		refused := time.Now().UnixNano()
		j.Append(&Record{Kind: Connected, Client: "c"})
		p := ask(t, j, Query{})
		if dirSize(t, dir) != 0 || j.Bytes() != 0 || !covered(p, GapDiskFull, began) || !covered(p, GapDiskFull, refused) {
			t.Errorf("%d bytes are left on a full disk, and the gaps are %+v", dirSize(t, dir), p.Gaps)
		}

		space.Store(reserve + 4<<20)
		pass(time.Second)
		flood(j, 20, manyPublishers)
		if size := dirSize(t, dir); size > 1<<20 || size < 512<<10 || size != j.Bytes() {
			t.Errorf("with 4 MiB of space the files have %d bytes, and the journal reports %d", size, j.Bytes())
		}
	})
}

func TestAgeIgnoresClockStepsAndDowntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var step atomic.Int64
		cfg := Config{Dir: t.TempDir(), MaxAge: 8 * time.Minute}
		cfg.Clock = func() time.Time { return time.Now().Add(time.Duration(step.Load())) }
		j := open(t, cfg)
		const year = 365 * 24 * time.Hour
		for _, d := range []time.Duration{0, 10 * year, -10 * year, 0} {
			step.Store(int64(d))
			j.Append(&Record{Kind: Connected, Client: "c"})
			pass(90 * time.Second)
		}
		j.Close()
		pass(year)
		j = open(t, cfg)
		pass(time.Minute)
		if got := all(t, j, Query{Client: "c", Limit: 1}); len(got) != 4 {
			t.Errorf("%d of 4 records are left after 7 minutes of uptime", len(got))
		}
		pass(7 * time.Minute)
		if p := ask(t, j, Query{Client: "c"}); len(p.Records) != 0 || len(gapsOf(p, GapTrimmed)) != 1 {
			t.Errorf("after the age limit: %+v", p)
		}
		if p := ask(t, j, Query{Since: time.Now()}); len(p.Gaps) != 0 {
			t.Errorf("the record from the future left a gap in the present: %+v", p.Gaps)
		}
	})
}

func TestCrashKeepsWhatWasWrittenAndReportsTheTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{Dir: t.TempDir()}
		j := open(t, cfg)
		pass(time.Second)
		early := time.Now().UnixNano()
		j.Append(&Record{Kind: Connected, Client: "c"})
		pass(2 * time.Minute)
		lost := time.Now().UnixNano()
		j.Append(&Record{Kind: Disconnected, Client: "c"})
		j.Abort()
		path := segmentFiles(t, cfg.Dir, "clients")[0]
		rewrite(t, path, func(b []byte) []byte { return append(b, blockMagic+"torn"...) })
		pass(time.Minute)

		for range 2 { // the second start finds a sealed file
			j = open(t, cfg)
			p := ask(t, j, Query{Client: "c"})
			if len(p.Records) != 1 || !covered(p, GapCrash, lost) || covered(p, GapCrash, early) || len(gapsOf(p, GapDamaged)) != 0 {
				t.Errorf("got %+v", p)
			}
			j.Close()
		}
	})
}

func TestDisabledRecordsAreAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		j := open(t, Config{Dir: dir, NoMessages: true})
		pass(time.Second)
		at := time.Now().UnixNano()
		j.Append(&Record{Kind: Published, Client: "c"})
		j.Append(&Record{Kind: Connected, Client: "c"})
		pass(time.Second)
		j.Close()
		if p := ask(t, open(t, Config{Dir: dir}), Query{}); j.Messages() || len(p.Records) != 1 || !covered(p, GapDisabled, at) {
			t.Errorf("got %+v", p)
		}

		var off *Journal
		off.Append(&Record{Kind: Connected})
		if p := ask(t, off, Query{}); off.Messages() || !covered(p, GapDisabled, at) {
			t.Errorf("a nil journal answers %+v", p)
		}
	})
}

func TestConcurrentAppendsKeepEachClientsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := open(t, Config{Dir: t.TempDir(), MaxSize: 4 << 20})
		const clients, each = 8, 1500 // more than a burst, so each client uses two streams
		var wg sync.WaitGroup
		for c := range clients {
			wg.Go(func() {
				for i := range each {
					j.Append(&Record{Kind: Published, Client: fmt.Sprint(c), ID: uint64(i)})
					if i%300 == 0 {
						_, _ = j.Query(t.Context(), Query{Client: fmt.Sprint(c)}) // only to run beside the writer
					}
				}
			})
		}
		wg.Wait()
		for c := range clients {
			got := all(t, j, Query{Client: fmt.Sprint(c), Limit: 700})
			if len(got) != each || !slices.IsSortedFunc(got, func(a, b Record) int { return int(a.ID) - int(b.ID) }) {
				t.Errorf("client %d has %d of %d records, or they are out of order", c, len(got), each)
			}
		}
	})
}

func TestGapListIsBoundedAndNeverUnderstates(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var added, gaps []Gap
	for range 500 {
		from := rng.Int64N(int64(24 * time.Hour))
		gap := stream(rng.IntN(int(streams))).gap(GapOverload, from, from+int64(time.Second), 1)
		added, gaps = append(added, gap), addGap(gaps, gap, 20)
	}
	var count uint64
	for _, g := range gaps {
		count += g.Count
	}
	if len(gaps) != 20 || count != 500 {
		t.Errorf("%d gaps count %d records", len(gaps), count)
	}
	for _, a := range added {
		if !slices.ContainsFunc(gaps, func(g Gap) bool { return g.alike(&a) && g.From <= a.From && a.To <= g.To }) {
			t.Fatalf("%+v is not covered", a)
		}
	}
}
