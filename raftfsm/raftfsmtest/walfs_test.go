package raftfsmtest

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// The same random calls go to a log, and to a file that vfs.MemFS serves alone. Each crash must leave the same
// bytes in both.
func TestALogCrashesLikeAnyFile(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	fs, names := newWALFS(vfs.NewCrashableMem()), [2]string{"/1.log", "/1.plain"}
	var files [2]vfs.File
	for i, name := range names {
		files[i] = must(fs.Create(name, vfs.WriteCategoryUnspecified))
	}
	for step := range 3000 {
		choice, data := rng.IntN(20), bytes.Repeat([]byte{byte(step)}, rng.IntN(600))
		for i, f := range files {
			var err error
			switch {
			case choice < 12:
				_, err = f.Write(data)
			case choice < 19:
				err = f.SyncData()
			default:
				err = f.Close()
				files[i] = must(fs.ReuseForWrite(names[i], names[i], vfs.WriteCategoryUnspecified))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if rng.IntN(4) > 0 {
			continue
		}
		if err := must(fs.OpenDir("/")).Sync(); err != nil {
			t.Fatal(err)
		}
		percent := 100 * rng.IntN(2)
		left := fs.crashed(percent, rng)
		log, plain := must(io.ReadAll(must(left.Open(names[0])))), must(io.ReadAll(must(left.Open(names[1]))))
		if !bytes.Equal(log, plain) {
			t.Fatalf("step %d, %d %% of what is unsynced survives: the log differs", step, percent)
		}
	}
}
