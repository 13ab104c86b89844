package released

import (
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// Format 14 (feature level 20) has added consumer groups, the attempts of jobs, and version 2 of a reader's cursor.

const billingGroup = "$share/billing/bills/#"

// fillGroups leaves one job in its retry delay, one waiting for that job, and one with a disconnected worker.
func fillGroups(t *testing.T, o *operator) {
	t.Helper()
	o.run(t, "stream", "create", "bills", "--filter", "bills/#", "--max-age", "36500d")
	o.run(t, "share", "create", "billing", "--stream", "bills", "--from", "earliest", "--partitions", "1",
		"--strategy", "hash_topic", "--prefetch", "1", "--retry-delay", "36500d")
	o.run(t, "share", "create", "parcels", "--filter", "parcels", "--dead-letter-rejected")
	source, worker := connect(t, o.c.Nodes[0], "bills-source"), connect(t, o.c.Nodes[0], "bills-worker", idle)
	worker.subscribe(t, billingGroup, 1)
	worker.subscribe(t, "$share/parcels/parcels", 2)
	source.publish(t, message("bills/a", "failed", 1))
	source.publish(t, message("bills/a", "waits", 1))
	source.publish(t, message("parcels", "held", 2))
	worker.wait(t, 2)
	worker.Abort()
	o.awaitListedOnce(t, `"retrying": 1`, "share show billing -o json")
}

func verifyGroups(t *testing.T, o *operator, dir string) {
	t.Helper()
	if format, _ := strconv.Atoi(filepath.Base(dir)[1:]); format < 14 {
		return
	}
	connect(t, o.c.Nodes[0], "bills-source").publish(t, message("bills/b", "new", 1))
	worker := connect(t, o.c.Nodes[1], "bills-successor")
	worker.subscribe(t, billingGroup, 1)
	if got := payloads(worker.wait(t, 1)); !slices.Equal(got, []string{"new"}) {
		t.Errorf("the group's worker got %q, want only the new message", got)
	}
	o.awaitListedOnce(t, `"failures": 1`, "share messages billing -o json")
	o.awaitListedOnce(t, `"failures": 0`, "share messages billing -o json")
	o.run(t, "session", "rm", "bills-worker", "--yes")
	o.awaitListedOnce(t, "unconfirmed", "share messages parcels --dead")
}
