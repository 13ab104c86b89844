package house

import (
	"path"
	"strings"
	"testing"
)

// TestClusterOnlyWires: package cluster sees every room, so new code would be easiest to put there.
func TestClusterOnlyWires(t *testing.T) {
	const most = 1000
	lines := 0
	for name, src := range readSources(t) {
		// names.go only exports names of the internal packages.
		if path.Dir(name) == "cluster" && !strings.HasSuffix(name, "_test.go") && path.Base(name) != "names.go" {
			lines += strings.Count(string(src), "\n")
		}
	}
	if lines > most {
		t.Errorf("cluster has %d lines, at most %d: move what is no wiring into a room", lines, most)
	}
}
