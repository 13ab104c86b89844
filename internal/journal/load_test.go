package journal

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func rewrite(t testing.TB, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, change(b), 0o600); err != nil {
		t.Fatal(err)
	}
}

func flip(at func(size int) int) func([]byte) []byte {
	return func(b []byte) []byte {
		b[at(len(b))] ^= 0x10
		return b
	}
}

func TestDamageIsSkippedAndReported(t *testing.T) {
	cases := map[string]struct {
		change func([]byte) []byte
		loses  bool
	}{
		"a block":         {flip(func(int) int { return 100 }), true},
		"the index":       {flip(func(size int) int { return size - pageSize/2 }), false},
		"the footer":      {flip(func(size int) int { return size - 1 }), false},
		"truncated":       {func(b []byte) []byte { return b[:len(b)/2] }, true},
		"empty":           {func([]byte) []byte { return nil }, true},
		"zeros":           {func(b []byte) []byte { return make([]byte, len(b)) }, true},
		"a newer version": {func(b []byte) []byte { b[len(fileMagic)]++; return b }, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				core, logs := observer.New(zap.WarnLevel)
				cfg := Config{Dir: t.TempDir(), MaxSize: 8 << 20, Logger: zap.New(core)}
				j := open(t, cfg)
				flood(j, 3, func(i int, r *Record) { manyPublishers(i, r); r.Topic = "t" })
				before := all(t, j, Query{})
				j.Close()
				rewrite(t, segmentFiles(t, cfg.Dir, "messages")[1], c.change)

				j = open(t, cfg)
				q := Query{Topic: "t", Limit: MaxLimit}
				ask(t, j, q)
				p, kept := ask(t, j, q), map[uint64]bool{}
				for _, r := range p.Records {
					kept[r.ID] = true
				}
				for _, r := range before {
					if !kept[r.ID] && !covered(p, GapDamaged, r.At) {
						t.Fatalf("record %d at %d is neither kept nor in %+v", r.ID, r.At, p.Gaps)
					}
				}
				if len(kept) < len(before) != c.loses || len(kept) < len(before)/2 || logs.Len() != 1 {
					t.Errorf("%d of %d records are left, with the warnings %v", len(kept), len(before), logs.All())
				}
			})
		})
	}
}

func TestForeignFilesAreLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		dir := t.TempDir()
		for _, name := range []string{"notes.txt", "clients-1.journal", stateName} {
			rewrite(t, filepath.Join(dir, name), func([]byte) []byte { return []byte("something else") })
		}
		if err := os.Mkdir(filepath.Join(dir, "clients-0000000001.journal"), 0o700); err != nil {
			t.Fatal(err)
		}
		j := open(t, Config{Dir: dir, Logger: zap.New(core)})
		j.Append(&Record{Kind: Connected, Client: "c"})
		if p := ask(t, j, Query{}); len(p.Records) != 1 || len(gapsOf(p, GapDamaged)) != 1 || logs.Len() != 2 {
			t.Errorf("got %+v with the warnings %v", p, logs.All())
		}
		j.Close()
		deleted := Remove(dir)
		if left, err := os.ReadDir(dir); err != nil || deleted != 2 || len(left) != 3 {
			t.Errorf("Remove deleted %d files and left %v: %v", deleted, left, err)
		}
	})
}

func TestWarningAfterACrashNamesOnlyTheDamagedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		cfg := Config{Dir: t.TempDir(), Logger: zap.New(core)}
		j := open(t, cfg)
		j.Append(&Record{Kind: Connected, Client: "c"})
		pass(2 * time.Second)
		j.Abort()
		junk := filepath.Join(cfg.Dir, "clients-0000000099.journal")
		rewrite(t, junk, func([]byte) []byte { return []byte("junk") })
		p := ask(t, open(t, cfg), Query{})
		if len(p.Records) != 1 || logs.Len() != 1 || logs.FilterField(zap.String("file", junk)).Len() != 1 {
			t.Errorf("got %+v with the warnings %v", p, logs.All())
		}
	})
}

// The sample pins format 1, including the hashes of its index.
func TestFormat1StaysReadable(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/format1")); err != nil {
		t.Fatal(err)
	}
	p := ask(t, open(t, Config{Dir: dir}), Query{Tenant: new("acme"), Client: "sensor-1", Topic: "a/b"})
	want := Record{
		At: 1_700_000_000_000_000_000, Kind: Dropped, QoS: 1, Code: 2, Flags: Retain, Tenant: "acme", Client: "backend",
		Publisher: "sensor-1", Topic: "a/b", Reason: "reason", Detail: "detail", User: "user", Address: "address",
		Listener: "listener", ID: 3, Shard: 4, Sequence: 5, PacketID: 6, Size: 7, Count: 8, Duration: 9,
	}
	if len(p.Records) != 1 || len(gapsOf(p, GapDamaged)) != 0 {
		t.Fatalf("got %+v", p)
	}
	if want.Seq = p.Records[0].Seq; p.Records[0] != want {
		t.Errorf("got %+v", p.Records[0])
	}
}

// FuzzReader gives the journal arbitrary bytes as a file, as the records of a valid block, and as a footer with a
// valid checksum. The journal must start, answer, and keep a new record.
func FuzzReader(f *testing.F) {
	records := appendRecord(nil, &Record{Kind: Published, Client: "c", Size: 300}, 1, "a/b")
	block := encodeBlock(nil, records)
	g := &segment{index: newIndex(0), target: minSegment}
	g.noteBlock(int64(fileHeader), int64(fileHeader+len(block)), records)
	head := append(append([]byte(fileMagic), formatVersion), block...)
	footer := g.footer(g.index)
	f.Add(append(head[:len(head):len(head)], footer...))
	f.Add(head)
	f.Add(records)
	f.Add(footer[pageSize : len(footer)-4])
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		for name, content := range map[string][][]byte{
			"clients-0000000001.journal":  {data},
			"messages-0000000002.journal": {head[:fileHeader], encodeBlock(nil, data)},
			"events-0000000003.journal":   {head, footer[:pageSize], data, binary.LittleEndian.AppendUint32(nil, checksum(data))},
			stateName:                     {data, binary.LittleEndian.AppendUint32(nil, checksum(data))},
		} {
			rewrite(t, filepath.Join(dir, name), func(b []byte) []byte {
				for _, part := range content {
					b = append(b, part...)
				}
				return b
			})
		}
		synctest.Test(t, func(t *testing.T) {
			j := open(t, Config{Dir: dir})
			j.Append(&Record{Kind: Rejected, Client: "new client"})
			all(t, j, Query{Topic: "+/#", Descending: true})
			all(t, j, Query{Client: "c"})
			if got := all(t, j, Query{Client: "new client", Since: time.Now()}); len(got) == 0 {
				t.Error("the new record is missing")
			}
		})
	})
}
