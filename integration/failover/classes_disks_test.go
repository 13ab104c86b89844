package failover

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// snapshot copies the disk of a node that is down for a moment.
func (r *ward) snapshot(n *harness.Node, name string) string {
	r.t.Helper()
	dir := filepath.Join(r.t.TempDir(), name)
	r.note("kill for a copy of its disk", n)
	r.must(n.Kill())
	r.must(n.Copy(dir))
	r.must(n.Launch())
	r.must(n.Ready(r.t.Context(), harness.HealTimeout))
	return dir
}

// olderDisk sets a node back to what it was some seconds ago, while another one that was away since comes
// back, too. It must be refused (I25): the two of them could outvote the third, which alone has what was
// acknowledged.
func (r *ward) olderDisk() string {
	v := r.any()
	old := r.snapshot(v, "older")
	away := r.any()
	for away == v {
		away = r.any()
	}
	r.note("away", away)
	r.must(away.Kill())
	r.wait(3*time.Second, 5*time.Second)
	before := r.refused
	said := r.damaged("older disk", v, func() (string, error) { return " with " + away.ID + " away", errors.Join(v.Put(old), away.Launch()) })
	if r.refused == before {
		r.t.Errorf("I25: %s", said)
	}
	return said
}

// copyBeside starts a copy of a node beside it, or both at once after the node was killed. The original
// serves, and the copy ends with a sentence (I25, I27): its disk is older by what the node has confirmed
// since.
func (r *ward) copyBeside() string {
	v := r.any()
	dir := r.snapshot(v, "copy")
	nodes := r.c.Nodes
	twin := r.c.Add(r.t)
	r.c.Nodes = nodes // it is nobody
	twin.ID, twin.DataDir = v.ID, dir
	what, start := "copy beside", []*harness.Node{twin}
	if r.rng.IntN(2) == 0 {
		what, start = "copy and original start together,", []*harness.Node{twin, v}
		r.rng.Shuffle(2, func(i, j int) { start[i], start[j] = start[j], start[i] })
	}
	said := r.note(what, v)
	if len(start) > 1 {
		r.must(v.Kill())
	}
	for _, n := range start {
		r.must(n.Launch())
	}
	if code := twin.WaitExit(r.t, harness.HealTimeout); code != 9 {
		r.t.Errorf("I25: %s: the copy ended with %d, want 9:\n%s", said, code, strings.Join(twin.Tail(), "\n"))
	}
	if err := v.Ready(r.t.Context(), harness.HealTimeout); err != nil {
		r.t.Errorf("I27: %s: the original does not serve: %v", said, err)
	}
	r.refused++
	return said + ": the copy refused with 9"
}
