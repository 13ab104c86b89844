package state_test

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

var errBadSector = errors.New("bad sector")

// badSectorStore fails one read, and remembers who asked for it.
type badSectorStore struct {
	state.Store
	reads, failAt int
	callers       string
}

func (b *badSectorStore) fails() bool {
	if b.reads++; b.reads != b.failAt {
		return false
	}
	for depth := range 4 {
		_, file, line, _ := runtime.Caller(2 + depth)
		b.callers += fmt.Sprintf(" %s:%d", filepath.Base(file), line)
	}
	return true
}

func (b *badSectorStore) Get(key []byte) ([]byte, error) {
	if b.fails() {
		return nil, errBadSector
	}
	return b.Store.Get(key)
}

func (b *badSectorStore) Iterate(lower, upper []byte, fn func(k, v []byte) bool) error {
	if b.fails() {
		return errBadSector
	}
	return b.Store.Iterate(lower, upper, fn)
}

// applyFailing applies an entry to a shard that was just loaded from st, and fails its n-th read.
func (l *pinnedLog) applyFailing(t *testing.T, st *badSectorStore, index, n int) (err error) {
	s := l.open(t, state.Options{}, st)
	st.failAt = st.reads + n
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	_, _, err = s.Apply(uint64(index), l.Entries[index-1])
	return err
}

// TestApplyReturnsEveryReadError fails each read of each entry of the pinned logs in turn.
func TestApplyReturnsEveryReadError(t *testing.T) {
	injected, lost, examples := 0, 0, map[string]string{}
	eachPinnedLog(t, func(t *testing.T, l *pinnedLog) {
		st := statetest.NewMemStore()
		healthy := l.open(t, state.Options{}, st)
		for i, entry := range l.Entries {
			for n := 1; ; n++ {
				bad := &badSectorStore{Store: st.Clone()}
				err := l.applyFailing(t, bad, i+1, n)
				if bad.callers == "" {
					if err != nil {
						t.Fatalf("entry %d without a read error: %v", i+1, err)
					}
					break
				}
				if injected++; !errors.Is(err, errBadSector) {
					lost++
					examples[fmt.Sprintf("%v after%s", err, bad.callers)] = fmt.Sprintf("%s, entry %d, read %d", filepath.Base(t.Name()), i+1, n)
				}
			}
			_, _, err := healthy.Apply(uint64(i+1), entry)
			if err = errors.Join(err, healthy.WriteBack()); err != nil {
				t.Fatalf("entry %d: %v", i+1, err)
			}
		}
	})
	var list strings.Builder
	for _, outcome := range slices.Sorted(maps.Keys(examples)) {
		fmt.Fprintf(&list, "\n%s (%s)", outcome, examples[outcome])
	}
	if lost > 0 || injected == 0 {
		t.Errorf("Apply did not return %d of %d read errors:%s", lost, injected, &list)
	}
}
