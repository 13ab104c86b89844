package released

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Format 8 (feature level 14) has added the ledger, the claims of shared QoS 2 messages, and the will that a
// connection has cancelled. The author of fill has an inbound QoS 2 packet ID without its message.

// fillLedger leaves one counted discard, and a member with a claimed message and a cancelled will.
func fillLedger(t *testing.T, o *operator) {
	t.Helper()
	n := o.c.Nodes[0]
	source := connect(t, n, "claim-source")
	for _, id := range []string{"claim-ended", "claim-held"} {
		d := connect(t, n, id, idle, func(_ *device, op *mqttc.Options) {
			op.Will = &mqtt.Will{Topic: "claims/will", QoS: 1, Delay: never - 1}
		})
		d.subscribe(t, "$share/claims/"+id, 2)
		source.publish(t, message(id, "claimed", 2))
		d.wait(t, 1)
		d.Abort()
	}
	o.run(t, "session", "rm", "claim-ended", "-y")
	connect(t, n, "claim-held", idle).wait(t, 1)
}

func verifyLedger(t *testing.T, o *operator, dir string) {
	t.Helper()
	if slices.Contains([]string{"v1", "v3", "v4", "v5", "v6", "v7"}, filepath.Base(dir)) {
		return
	}
	if got := connect(t, o.c.Nodes[1], "claim-held").wait(t, 1)[0]; string(got.Payload) != "claimed" || !got.Dup {
		t.Errorf("the claimed message: %+v", got)
	}
	o.c.WaitBalance(t)
	if n := o.c.ShareDiscards(t); n != 1 {
		t.Errorf("the ledgers count %d discarded QoS 2 messages, want 1", n)
	}
}
