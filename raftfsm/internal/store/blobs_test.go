package store

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const blobRecords, blobRecordBytes = 40, 8000

// blobRig is a state database that holds blobRecords large values.
type blobRig struct {
	*StateDB
	t  *testing.T
	fs vfs.FS
}

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func openBlobRig(t *testing.T, fs vfs.FS) *blobRig {
	t.Helper()
	fst := NewFailStop(zap.NewNop(), func(error) {})
	wd := NewWatchdog(time.Minute, fst)
	t.Cleanup(wd.Close)
	dead := &DeadFS{FS: fs, Dead: fst.IsDead, Fail: fst.Fail, Synced: func(string, time.Duration) {}}
	s, err := OpenState(dead, "state", 100, fst, wd, zap.NewNop())
	noError(t, err)
	t.Cleanup(func() {
		if !fst.IsDead() { // a failed rewrite never returns
			_ = s.DB.Close()
		}
	})
	return &blobRig{StateDB: s, t: t, fs: fs}
}

func blobValue(key byte) []byte {
	v := make([]byte, blobRecordBytes)
	_, _ = rand.NewChaCha8([32]byte{key}).Read(v)
	return v
}

func (r *blobRig) fill() error {
	b := r.Machine(1, 1).NewBatch()
	for key := range byte(blobRecords) {
		b.Set([]byte{key}, blobValue(key))
	}
	return errors.Join(b.Commit(), r.Flush())
}

// deleteFrom deletes the records from key on, and requests their space.
func (r *blobRig) deleteFrom(key byte) error {
	b := r.Machine(1, 1).NewBatch()
	b.DeleteRange([]byte{key}, nil)
	return errors.Join(b.Commit(), r.Compact(r.t.Context(), 1, 1<<20))
}

// blobFile returns the path and the contents of the only blob file.
func (r *blobRig) blobFile() (string, []byte) {
	r.t.Helper()
	names, err := r.fs.List("state")
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, blobSuffix) })
	if len(names) != 1 {
		r.t.Fatalf("blob files %v, want one: %v", names, err)
	}
	data, err := ReadFile(r.fs, "state/"+names[0], 1<<20)
	noError(r.t, err)
	return "state/" + names[0], data
}

// damage changes the blob file. It deletes the file if change returns nil.
func (r *blobRig) damage(change func([]byte) []byte) {
	path, data := r.blobFile()
	noError(r.t, r.fs.Remove(path))
	if data = change(data); data != nil {
		noError(r.t, WriteFile(r.fs, "state", "tmp", r.fs.PathBase(path), data))
	}
}

func blobDamages() map[string]func([]byte) []byte {
	return map[string]func([]byte) []byte{
		"value":     func(b []byte) []byte { b[100] ^= 1; return b },
		"index":     func(b []byte) []byte { b[len(b)-50] ^= 1; return b },
		"footer":    func(b []byte) []byte { b[len(b)-20] ^= 1; return b },
		"truncated": func(b []byte) []byte { return b[:len(b)-1] },
		"missing":   func([]byte) []byte { return nil },
	}
}

func TestEveryReaderOfADamagedBlobFileStopsTheNode(t *testing.T) {
	get := func(s state.Store) error { _, err := s.Get([]byte{0}); return err }
	iterate := func(s state.Store) error { return s.Iterate(nil, nil, func(_, _ []byte) bool { return true }) }
	for reader, read := range map[string]func(*blobRig) error{
		"get":             func(r *blobRig) error { return get(r.Machine(1, 1)) },
		"iterate":         func(r *blobRig) error { return iterate(r.Machine(1, 1)) },
		"offline get":     func(r *blobRig) error { return get(r.Machine(1, 1).Scratch()) },
		"offline iterate": func(r *blobRig) error { return iterate(r.Machine(1, 1).Scratch()) },
		"snapshot":        func(r *blobRig) error { _, _, err := r.NewStreamReader(StreamHead{Group: 1}, 1); return err },
		"backup": func(r *blobRig) error {
			stream, err := r.NewLiveReader(StreamHead{Group: 1}, 1)
			noError(r.t, err)
			defer func() { _ = stream.Close() }()
			_, err = io.Copy(io.Discard, stream)
			return err
		},
		"rewrite": func(r *blobRig) error {
			_ = r.deleteFrom(1) // the rewrite may or may not have failed yet
			select {
			case <-r.fst.deadCh:
			case <-time.After(time.Minute):
			}
			return r.fst.Err()
		},
	} {
		for name, change := range blobDamages() {
			t.Run(reader+"/"+name, func(t *testing.T) {
				r := openBlobRig(t, vfs.NewMem())
				noError(t, EnableBlobFiles(r.DB), r.fill())
				r.damage(change)
				if err := read(r); !errors.Is(err, ErrCorrupt) || !errors.Is(r.fst.Err(), ErrCorrupt) {
					t.Errorf("the read returned %v and the node stopped with %v, want ErrCorrupt", err, r.fst.Err())
				}
			})
		}
	}
}

func TestOpenRefusesAnIncompleteBlobFile(t *testing.T) {
	for _, name := range []string{"truncated", "missing"} {
		fs := vfs.NewCrashableMem()
		r := openBlobRig(t, fs)
		noError(t, EnableBlobFiles(r.DB), r.fill())
		r.damage(blobDamages()[name])
		noError(t, SyncDir(fs, "state"))
		_, err := OpenStateDB(fs.CrashClone(vfs.CrashCloneCfg{}), "state", 100, r.fst, zap.NewNop())
		if err == nil || errors.Is(err, os.ErrNotExist) || !strings.Contains(err.Error(), blobSuffix) {
			t.Errorf("%s: got %v, want an error that names the file", name, err)
		}
	}
}

// The n-th operation on a blob file fails, for every n of a flush and a rewrite.
func TestEveryErrorOfABlobFileStopsTheNode(t *testing.T) {
	for n, failed := int64(1), true; failed; n++ {
		var ops atomic.Int64
		r := openBlobRig(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if strings.HasSuffix(op.Path, blobSuffix) && op.Kind != errorfs.OpRemove && ops.Add(1) == n {
				return syscall.EIO
			}
			return nil
		})))
		err := errors.Join(EnableBlobFiles(r.DB), r.fill(), r.deleteFrom(1))
		// Pebble starts the rewrite in the background, so having no compaction does not mean that it is over.
		for deadline := time.Now().Add(time.Minute); !r.fst.IsDead(); time.Sleep(time.Millisecond) {
			if m := r.DB.Metrics(); m.Compact.NumInProgress == 0 && m.BlobFiles.LiveSize < 2*blobRecordBytes {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("operation %d of %d: the blob file was not rewritten, and the node has not stopped", n, ops.Load())
			}
		}
		if failed = ops.Load() >= n; failed != errors.Is(r.fst.Err(), syscall.EIO) || !failed && (err != nil || n < 10) {
			t.Fatalf("operation %d of %d: got %v, and the node stopped with %v", n, ops.Load(), err, r.fst.Err())
		}
	}
}

// The power fails before each write of the format change, of the first flush after it, and of a rewrite.
func TestBlobFilesSurviveAPowerLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const kept = blobRecords * 9 / 10 // less garbage than maxGarbage
		var mu sync.Mutex
		var images []vfs.FS
		var recording atomic.Bool
		fs, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 1))
		r := openBlobRig(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if recording.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				images = append(images, fs.CrashClone(vfs.CrashCloneCfg{}),
					fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
			}
			return nil
		})))
		noError(t, r.fill())
		if n := r.DB.Metrics().BlobFiles.LiveCount; n != 0 {
			t.Fatalf("%d blob files before they are enabled", n)
		}
		recording.Store(true)
		noError(t, EnableBlobFiles(r.DB), r.fill(), r.deleteFrom(kept))
		synctest.Wait()
		recording.Store(false)
		if _, data := r.blobFile(); len(data) > (kept+1)*blobRecordBytes {
			t.Errorf("the blob file has %d bytes, want the space of only %d records", len(data), kept)
		}
		for i, image := range images {
			r := openBlobRig(t, image)
			noError(t, EnableBlobFiles(r.DB))
			for key := range byte(kept) {
				if v, err := r.Machine(1, 1).Get([]byte{key}); !bytes.Equal(v, blobValue(key)) {
					t.Fatalf("image %d of %d lacks record %d: %v", i, len(images), key, err)
				}
			}
		}
	})
}

func TestSizesIncludeBlobFiles(t *testing.T) {
	r := openBlobRig(t, vfs.NewMem())
	noError(t, EnableBlobFiles(r.DB), r.fill(), r.Compact(t.Context(), 1, 1<<20))
	_, data := r.blobFile()
	levels, err := r.DB.SSTables()
	noError(t, err, addBlobSizes(r.DB, levels))
	group, err := r.DiskBytes(1)
	if table := slices.Concat(levels...)[0].Size; int(table) < len(data) || int(group) < len(data) {
		t.Errorf("the table has %d bytes and the group %d, want at least %d: %v", table, group, len(data), err)
	}
}
