package released

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// heldFiles matches the files that a data directory may have during a hold. Add a file only if the release can
// ignore it without a loss, and if this version copes with the stale copy that it finds after a rollback.
func heldFiles() *regexp.Regexp {
	return regexp.MustCompile(`^(` + strings.Join([]string{
		// The release writes these too.
		`LOCK`, `apikeys\.json`, `node\.json`, `peers`, `raftfsm`, `charts/samples`, `dropped/\d+`, `payloads/.*`,
		`groups/\d+/(raft\.db|tail|snapshot|verifying)`, `journal/(state|[a-z-]+\d+\.journal)`,
		`(log|state)/(LOCK|\d+\.(log|sst|blob)|(MANIFEST|OPTIONS)-\d+|marker\.manifest\..*)`,
		`audit\.log`, `bootstrap-id`, `dropped/\d+\.end`,
		// Pebble's format version cannot be lowered once it was raised.
		`(log|state)/marker\.format-version\.\d+\.024`,
		// A crash leaves the socket, which holds no data. The next start replaces it.
		`admin\.sock`,
	}, "|") + `)(\.new|\.tmp)?$`)
}

// verifyFiles reports data in new places, which the release would overlook without an error.
func verifyFiles(t *testing.T, c *harness.Cluster) {
	t.Helper()
	known := heldFiles()
	for _, n := range c.Nodes {
		check(t, fs.WalkDir(os.DirFS(n.DataDir), ".", func(path string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() && !known.MatchString(path) {
				t.Errorf("%s has written %s during the hold: see heldFiles", n.ID, path)
			}
			return err
		}))
	}
}

// forceSnapshots writes to all groups until every replica has a snapshot of what is committed now. A snapshot
// flushes the state database.
func forceSnapshots(t *testing.T, o *operator) {
	t.Helper()
	groups, source, round := o.status(t).Groups, connect(t, o.c.Nodes[0], "ballast"), 0
	o.run(t, "tenant", "add", "ballast")
	applyRules := func(count int) {
		file := filepath.Join(t.TempDir(), "acl.yaml")
		rule := "- {allow: all, topics: [" + strings.Repeat(fmt.Sprintf("t/%0900d, ", round), 32) + "t]}\n"
		check(t, os.WriteFile(file, []byte("rules:\n"+strings.Repeat(rule, count)), 0o600))
		o.run(t, "acl", "apply", file, "-y", "--tenant", "ballast")
	}
	harness.Wait(t, patience, "snapshots of the control group", func(context.Context) error {
		round++
		applyRules(30) // this group takes a snapshot after 4 MiB, whatever the configuration
		return lacksSnapshot(o.c, groups[:1])
	})
	applyRules(1)
	harness.Wait(t, patience, "snapshots of the shards", func(context.Context) error {
		round++
		m := message(fmt.Sprint("ballast/", round%64), strings.Repeat("x", 256<<10), 1)
		m.Retain = true
		source.publish(t, m)
		return lacksSnapshot(o.c, groups[1:])
	})
}

// lacksSnapshot names a replica that has logged no snapshot at or above its group's commit index.
func lacksSnapshot(c *harness.Cluster, groups []view.Group) error {
	for _, n := range c.Nodes {
		for i := range groups {
			covers := func(e harness.Event) bool {
				index, _ := e.Fields["index"].(float64)
				return e.Fields["group"] == float64(groups[i].ID) && uint64(index) >= groups[i].CommitIndex
			}
			if !slices.ContainsFunc(n.Events("raft.snapshot_taken"), covers) {
				return fmt.Errorf("group %d on %s has none", groups[i].ID, n.ID)
			}
		}
	}
	return nil
}

// fillJournal publishes a message whose records and tallies the release must read.
func fillJournal(t *testing.T, o *operator) {
	t.Helper()
	for _, id := range []string{"diary-a", "diary-b"} {
		connect(t, o.c.Nodes[0], id).subscribe(t, "diary", 1)
	}
	connect(t, o.c.Nodes[0], "diary-member").subscribe(t, "$share/readers/diary", 1)
	connect(t, o.c.Nodes[0], "diarist").publish(t, message("diary", "entry", 2))
}

func verifyJournal(t *testing.T, o *operator) {
	t.Helper()
	var history struct{ Messages []view.MessageFate }
	out := o.run(t, "history", "message", "--client", "diarist", "--since", "1h", "-o", "json")
	check(t, json.Unmarshal([]byte(out), &history))
	if m := history.Messages; len(m) != 1 || m[0].Outcome != view.OutcomeAcknowledged || m[0].Matched != 3 {
		t.Fatalf("want one message that three sessions have acknowledged:\n%s", out)
	}
	for _, r := range history.Messages[0].Records {
		if r.Kind != "queued" && r.Kind != "delivered" && r.Kind != "acknowledged" {
			t.Errorf("the release misreads a journal record: %+v", r)
		}
	}
}
