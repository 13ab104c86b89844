package reference

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestStalePageIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "reference", "page.md")
	if err := compareOrWrite(path, "a\nb\n", false); err == nil {
		t.Error("a missing page passes")
	}
	if err := compareOrWrite(path, "a\nb\n", true); err != nil {
		t.Fatal(err)
	}
	if err := compareOrWrite(path, "a\nb\n", false); err != nil {
		t.Errorf("a current page: %v", err)
	}
	for page, line := range map[string]string{"a\nc\n": ":4 ", "a\n": ":4 ", "a\nb\nc\n": ":5 "} {
		if err := compareOrWrite(path, page, false); err == nil || !strings.Contains(err.Error(), line) {
			t.Errorf("%q: %v, want an error at line%s", page, err, line)
		}
	}
}

func TestTableCellsAreEscaped(t *testing.T) {
	got := Header("a", "b") + Row(Code("x|y"), Text("$SYS/*\n<id>"))
	if want := "| a | b |\n|---|---|\n| `x\\|y` | \\$SYS/\\* \\<id> |\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
