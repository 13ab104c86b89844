package form

import (
	"os"
	"path/filepath"
	"testing"
)

// TestFirstStartWasCutShort: a process that died while it wrote the first node.json of its directory leaves a
// part of it under another name. It had promised nothing under that identity, so the next start begins anew.
func TestFirstStartWasCutShort(t *testing.T) {
	dir := t.TempDir()
	f, err := os.CreateTemp(dir, filepath.Base(IdentityPath(dir))+".*") // as ReplaceFile does
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	id, err := Load(dir, "n1")
	if err != nil || id.NodeID != "n1" || id.Agreed != nil {
		t.Fatalf("%+v, %v", id, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "raft.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(dir, "n1"); err == nil {
		t.Error("a directory with data and no identity was taken for an empty one")
	}
}
