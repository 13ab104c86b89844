package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestMakeDirIsDurable_I22: every directory that got an entry is synced, and no other.
func TestMakeDirIsDurable_I22(t *testing.T) {
	root := t.TempDir()
	var synced []string
	note := func(dir string) error { synced = append(synced, dir); return nil }
	dir := filepath.Join(root, "a", "b", "c")
	if err := makeDir(dir+"/", 0o750, note); err != nil {
		t.Fatal(err)
	}
	want := []string{filepath.Join(root, "a", "b"), filepath.Join(root, "a"), root}
	if !slices.Equal(synced, want) {
		t.Errorf("synced %v, want %v", synced, want)
	}
	if st, err := os.Stat(dir); err != nil || !st.IsDir() {
		t.Errorf("the directory: %v, %v", st, err)
	}
	synced = nil
	if err := makeDir(dir, 0o750, note); err != nil || len(synced) != 0 {
		t.Errorf("a directory that exists: %v, synced %v", err, synced)
	}
	broken := errors.New("broken")
	if err := makeDir(filepath.Join(root, "d", "e"), 0o750, func(string) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("a sync that fails yields %v", err)
	}
	if err := os.WriteFile(filepath.Join(root, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := makeDir(filepath.Join(root, "file", "x"), 0o750, note); err == nil {
		t.Error("a directory below a file was made")
	}
}

func TestRenameIsDurable(t *testing.T) {
	root := t.TempDir()
	from, to := filepath.Join(root, "from"), filepath.Join(root, "to")
	if err := Create(from, []byte("x")); err != nil {
		t.Fatal(err)
	}
	var synced []string
	if err := rename(from, to, func(dir string) error { synced = append(synced, dir); return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(to); err != nil || !slices.Equal(synced, []string{root}) {
		t.Errorf("%v, synced %v", err, synced)
	}
	if err := Create(to, nil); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a file that is there: %v", err)
	}
	if err := Rename(from, to); err == nil {
		t.Error("what is not there was renamed")
	}
}
