package released

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// Format 10 (feature level 16) has added broadcast logs and blob files.

const fleet = 9 // offline sessions with the same filter

// fleetPayloads are large enough for a blob file. The middle one is sent to each device on its own topic.
func fleetPayloads() []string {
	return []string{strings.Repeat("before ", 1000), "own", strings.Repeat("after ", 1000)}
}

// fillBroadcasts leaves sessions with a closed span, an entry of their own and an open span.
func fillBroadcasts(t *testing.T, o *operator) {
	t.Helper()
	n, want := o.c.Nodes[0], fleetPayloads()
	o.run(t, "settings", "set", "inbox.broadcast_threshold", "2")
	for i := range fleet {
		d := connect(t, n, "convoy-"+strconv.Itoa(i))
		d.subscribe(t, "convoy/all", 1)
		d.subscribe(t, "convoy/"+strconv.Itoa(i), 1)
		_ = d.Close()
	}
	source := connect(t, n, "convoy-source")
	harness.Wait(t, patience, "the shards to use broadcast logs", func(ctx context.Context) error {
		probe := message("convoy/all", "probe", 1)
		probe.HasExpiry, probe.Expiry = true, 1
		source.publish(t, probe)
		return o.hasBroadcastLogs(ctx)
	})
	source.publish(t, message("convoy/all", want[0], 1))
	for i := range fleet {
		source.publish(t, message("convoy/"+strconv.Itoa(i), want[1], 1))
	}
	source.publish(t, message("convoy/all", want[2], 1))
}

func (o *operator) hasBroadcastLogs(ctx context.Context) error {
	m, err := o.c.Nodes[0].Metrics(ctx)
	if err == nil && m.Sum("flotilla_broadcast_log_entries") == 0 {
		return errors.New("no broadcast log has an entry")
	}
	return err
}

func verifyBroadcasts(t *testing.T, o *operator, dir string) {
	t.Helper()
	if slices.Contains([]string{"v1", "v3", "v4", "v5", "v6", "v7", "v8", "v9"}, filepath.Base(dir)) {
		return
	}
	harness.Wait(t, patience, "the broadcast logs of the sample", o.hasBroadcastLogs)
	want := fleetPayloads()
	for i := range fleet {
		d := connect(t, o.c.Nodes[i%3], "convoy-"+strconv.Itoa(i))
		if got := payloads(d.wait(t, len(want))); !slices.Equal(got, want) {
			t.Errorf("%s got %.10q", d.ClientID(), got)
		}
	}
}
