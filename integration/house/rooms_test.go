package house

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// roomFiles is how many production files a package may have: what a reader takes in at one look. One that
// needs more gets a package beside or below it.
const roomFiles = 30

// crowdedRooms are the packages that may have more files. Their files share the unexported state of one type,
// or define exported names that released versions promise, so they cannot move to another package.
func crowdedRooms() map[string]int {
	return map[string]int{
		"api":             37,
		"api/view":        33,
		"cluster/admin":   31,
		"cluster/gateway": 39,
		"cmd/flotilla":    73,
		"raftfsm":         47,
		"raftfsm/command": 36,
		"raftfsm/state":   87,
		"session":         54,
		"transport":       32,
	}
}

func TestRoomSizes(t *testing.T) {
	for _, v := range crowdedViolations(slices.Collect(maps.Keys(readSources(t))), crowdedRooms()) {
		t.Error(v)
	}
}

func crowdedViolations(paths []string, crowded map[string]int) (bad []string) {
	files := map[string]int{}
	for _, p := range paths {
		// deprecated.go only forwards the names of the first release, so nobody has to read it.
		if !strings.HasSuffix(p, "_test.go") && path.Base(p) != "deprecated.go" {
			files[path.Dir(p)]++
		}
	}
	for room, n := range files {
		if most := max(roomFiles, crowded[room]); n > most {
			bad = append(bad, fmt.Sprintf("%s has %d production files, at most %d: give a part of it a package of its own", room, n, most))
		}
	}
	for room, most := range crowded {
		switch n := files[room]; {
		case n <= roomFiles:
			bad = append(bad, fmt.Sprintf("%s has %d production files: take it out of crowdedRooms", room, n))
		case n < most:
			bad = append(bad, fmt.Sprintf("%s has fewer production files than crowdedRooms says: write %q: %d", room, room, n))
		}
	}
	slices.Sort(bad)
	return bad
}

// The rules of TestRoomSizes must be able to fail.
func TestRoomSizesBite(t *testing.T) {
	var paths []string
	for room, n := range map[string]int{"grown": 41, "new": 31, "right": 40, "shrunk": 39, "small": 30, "tidy": 30} {
		for i := range n {
			paths = append(paths, fmt.Sprintf("%s/f%d.go", room, i), fmt.Sprintf("%s/f%d_test.go", room, i))
		}
	}
	got := crowdedViolations(paths, map[string]int{
		"grown": 40, "right": 40, "shrunk": 40, "tidy": 40,
	})
	want := []string{
		"grown has 41 production files, at most 40: give a part of it a package of its own",
		"new has 31 production files, at most 30: give a part of it a package of its own",
		`shrunk has fewer production files than crowdedRooms says: write "shrunk": 39`,
		"tidy has 30 production files: take it out of crowdedRooms",
	}
	if !slices.Equal(got, want) {
		t.Errorf("violations:\n got %q\nwant %q", got, want)
	}
}

// TestClusterOnlyWires: package cluster sees every room, so new code would be easiest to put there.
func TestClusterOnlyWires(t *testing.T) {
	const most = 1000
	lines := 0
	for name, src := range readSources(t) {
		// deprecated.go only forwards the names of the first release.
		if path.Dir(name) == "cluster" && !strings.HasSuffix(name, "_test.go") && path.Base(name) != "deprecated.go" {
			lines += strings.Count(string(src), "\n")
		}
	}
	if lines > most {
		t.Errorf("cluster has %d lines, at most %d: move what is no wiring into a room", lines, most)
	}
}
