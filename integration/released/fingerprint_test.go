package released

import (
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Format 13 (feature level 19) has added the fingerprint of a held QoS 2 packet ID, and the hand-over of a retained
// message to the shard of its topic.

// retainUnreleased retains each payload with the same QoS 2 packet ID, and sends no PUBREL.
func retainUnreleased(t *testing.T, o *operator, values ...string) {
	t.Helper()
	for _, value := range values {
		d, p := connect(t, o.c.Nodes[0], "held-source", func(d *device, _ *mqttc.Options) { d.idle = true }), message("held", value, 2)
		p.PacketID, p.Retain = 1, true
		check(t, d.Write(p))
		d.expect(t, mqtt.TypePubrec)
		d.Abort()
	}
}

func fillFingerprint(t *testing.T, o *operator) {
	t.Helper()
	d := connect(t, o.c.Nodes[0], "held-reader", idle)
	d.subscribe(t, "held", 1)
	d.Abort()
	retainUnreleased(t, o, "old")
}

func verifyFingerprint(t *testing.T, o *operator, dir string) {
	t.Helper()
	if format, _ := strconv.Atoi(filepath.Base(dir)[1:]); format < 13 {
		return
	}
	if !o.restored { // a restore frees the packet IDs
		retainUnreleased(t, o, "old")
	}
	retainUnreleased(t, o, "new")
	if got := payloads(connect(t, o.c.Nodes[1], "held-reader").wait(t, 2)); !slices.Equal(got, []string{"old", "new"}) {
		t.Errorf("the session got %q, want old and new", got)
	}
}
