package state_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// pinnedLog is the log of one shard, with hashes of all that could be observed when it was recorded.
// See testdata/pinned/README.md.
type pinnedLog struct {
	Shard     uint32
	TickItems int
	Entries   [][]byte
	Hashes    map[string]*[len(pinnedModes)][]uint16 // by aspect and mode, in the order of observation
}

// pinnedMode is a way to replay a log. Its periods count entries, and 0 means never.
type pinnedMode struct {
	name              string
	opts              state.Options
	writeBack, reload int
}

var pinnedModes = [...]pinnedMode{
	{name: "memory", writeBack: 60},
	{name: "evicted", opts: state.Options{HotBytes: 1, HotOffline: 1}, writeBack: 1},
	{name: "reloaded", opts: state.Options{HotBytes: 4000, HotOffline: 2}, writeBack: 7, reload: 21},
}

func pinnedDir() string { return cmp.Or(os.Getenv("PINNED_DIR"), "testdata/pinned") }

func pinnedNumber(name string) int {
	n, _ := strconv.Atoi(os.Getenv(name))
	return n
}

func pinnedHash(text []byte) uint16 { return uint16(crc32.ChecksumIEEE(text)) }

func TestEachReleasedLevelIsPinned(t *testing.T) {
	for _, level := range statetest.Levels()[1:] {
		if paths, err := filepath.Glob(fmt.Sprintf("testdata/pinned/*-level%d-*", level)); len(paths) == 0 {
			t.Errorf("no log has feature level %d: %v", level, err)
		}
	}
}

func TestPinnedLogs(t *testing.T) {
	eachPinnedLog(t, func(t *testing.T, l *pinnedLog) {
		for mode := range pinnedModes {
			t.Run(pinnedModes[mode].name, func(t *testing.T) { l.check(t, mode) })
		}
	})
}

// check reports the first entry at which each aspect differs.
func (l *pinnedLog) check(t *testing.T, mode int) {
	seen, skip, shown := map[string]int{}, strings.Split(os.Getenv("PINNED_SKIP"), ","), pinnedNumber("PINNED_SHOW")
	l.replay(t, &pinnedModes[mode], func(index int, aspect string, text []byte) {
		if index == shown {
			fmt.Printf("== %s\n%s\n", aspect, text)
		}
		n, want := seen[aspect], l.Hashes[aspect]
		seen[aspect]++
		if !slices.Contains(skip, aspect) && (want == nil || n >= len(want[mode]) || want[mode][n] != pinnedHash(text)) {
			t.Errorf("entry %d: %s differs from the recording", index, aspect)
			skip = append(skip, aspect)
		}
	})
	for aspect, want := range l.Hashes {
		if seen[aspect] != len(want[mode]) {
			t.Errorf("%s was observed %d times, want %d", aspect, seen[aspect], len(want[mode]))
		}
	}
}

func (l *pinnedLog) open(t *testing.T, o state.Options, st state.Store) *state.Shard {
	s := state.NewShard(l.Shard, o)
	if err := s.Load(st); err != nil {
		t.Fatalf("load: %v", err)
	}
	state.SetTickItems(s, l.TickItems)
	return s
}

func (l *pinnedLog) replay(t *testing.T, mode *pinnedMode, see func(index int, aspect string, text []byte)) {
	o, opts, st := &pinnedObserver{texts: map[string][]byte{}}, mode.opts, statetest.NewMemStore()
	opts.Witness = o
	s := l.open(t, opts, st)
	for i, entry := range l.Entries {
		index := i + 1
		o.apply(t, s, index, entry)
		if index%mode.writeBack == 0 || index == len(l.Entries) {
			if err := cmp.Or(s.WriteBack(), state.AuditKeys(st)); err != nil {
				t.Fatalf("entry %d: %v", index, err)
			}
			o.readStore(st, index == pinnedNumber("PINNED_SHOW"))
			if index%60 == 0 {
				o.line("Verify")(s.Verify())
				o.line("Verify")(state.CheckStored(l.Shard, st))
			}
		}
		if mode.reload != 0 && index%mode.reload == 0 {
			s = l.open(t, opts, st)
		}
		if index%16 == 0 || index == len(l.Entries) {
			o.read(s)
		}
		for _, aspect := range slices.Sorted(maps.Keys(o.texts)) {
			see(index, aspect, o.texts[aspect])
		}
		clear(o.texts)
	}
}

func eachPinnedLog(t *testing.T, fn func(*testing.T, *pinnedLog)) {
	paths, err := filepath.Glob(filepath.Join(pinnedDir(), "*.gob.gz"))
	if len(paths) == 0 {
		t.Fatalf("no logs in %s: %v", pinnedDir(), err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".gob.gz"), func(t *testing.T) {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			z, err := gzip.NewReader(bytes.NewReader(data))
			if err != nil {
				t.Fatal(err)
			}
			var l pinnedLog
			if err := gob.NewDecoder(z).Decode(&l); err != nil {
				t.Fatal(err)
			}
			fn(t, &l)
		})
	}
}

// TestPinnedRecord generates new logs, or records the hashes of the stored ones again.
func TestPinnedRecord(t *testing.T) {
	switch os.Getenv("PINNED_RECORD") {
	case "hashes":
		eachPinnedLog(t, func(t *testing.T, l *pinnedLog) { l.record(t, filepath.Base(t.Name())) })
	case "logs":
		levels := []uint32{5, 13, 18, 19, 19, 18, 19, 20, 20, 8, 8, 24, 24, 25, 25}
		for seed := range cmp.Or(pinnedNumber("PINNED_SEEDS"), len(levels)) {
			level := levels[seed%len(levels)]
			name := fmt.Sprintf("seed%03d-level%d", seed, level)
			t.Run(name, func(t *testing.T) {
				for part, l := range generateLogs(t, seed, level, cmp.Or(pinnedNumber("PINNED_STEPS"), 180)) {
					l.record(t, name+"-"+part)
				}
			})
		}
	default:
		t.Skip("PINNED_RECORD is neither logs nor hashes")
	}
}

// record writes the log with its hashes. Modes must agree on what replicas agree on. Other differences are logged.
func (l *pinnedLog) record(t *testing.T, name string) {
	l.Hashes = map[string]*[len(pinnedModes)][]uint16{}
	for mode := range pinnedModes {
		quiet := map[string]bool{"store": true, "Verify": true, "Activity": true}
		l.replay(t, &pinnedModes[mode], func(index int, aspect string, text []byte) {
			h := cmp.Or(l.Hashes[aspect], new([len(pinnedModes)][]uint16))
			l.Hashes[aspect], h[mode] = h, append(h[mode], pinnedHash(text))
			if n := len(h[mode]) - 1; quiet[aspect] || h[mode][n] == h[0][n] {
				return
			}
			quiet[aspect] = true
			t.Logf("%s/%s entry %d: %s differs from the replay in memory", name, pinnedModes[mode].name, index, aspect)
			if aspect == "results" || aspect == "digest" {
				t.Fail()
			}
		})
	}
	var buf bytes.Buffer
	z := gzip.NewWriter(&buf)
	path := filepath.Join(pinnedDir(), name+".gob.gz")
	if err := errors.Join(gob.NewEncoder(z).Encode(l), z.Close(), os.WriteFile(path, buf.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
}
