package backupstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestDirShowsOnlyCompleteFiles(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	uploads := map[string]Upload{}
	for _, name := range []string{"a-done", "a-aborted", "a-crashed", "b-running"} {
		uploads[name] = must(d.Create(t.Context(), name+Suffix))
		t.Cleanup(uploads[name].Abort)
		must(uploads[name].Write([]byte("data")))
	}
	if files := must(d.List(t.Context())); len(files) != 0 {
		t.Errorf("incomplete files are listed: %v", files)
	}
	must(0, uploads["a-done"].Commit())
	uploads["a-done"].Abort()
	uploads["a-aborted"].Abort()
	must(0, d.DeletePartial(t.Context(), "a-", func(string) bool { return true }))
	must(0, uploads["b-running"].Commit())
	if left := must(os.ReadDir(d.Path)); len(left) != 2 || len(must(d.List(t.Context()))) != 2 {
		t.Errorf("the directory contains %v", left)
	}
	if mode := must(os.Stat(filepath.Join(d.Path, "a-done"+Suffix))).Mode(); mode.Perm() != 0o600 {
		t.Errorf("the backup has mode %v", mode)
	}
}

func TestDirLeavesSpaceOnTheDataDisk(t *testing.T) {
	free := int64(1100)
	d := &Dir{Path: t.TempDir(), DataDir: t.TempDir(), Reserve: 1000, free: func(string) (int64, error) { return free, nil }}
	u := must(d.Create(t.Context(), "x"+Suffix))
	free -= int64(must(u.Write(make([]byte, 60))))
	if _, err := u.Write(make([]byte, 60)); err == nil || !strings.Contains(err.Error(), "not enough space") {
		t.Errorf("a write into the reserve: %v", err)
	}
	u.Abort()
	if left := must(os.ReadDir(d.Path)); len(left) != 0 {
		t.Errorf("the directory contains %v", left)
	}
}
