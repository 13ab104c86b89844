package released

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Format 12 (feature level 18) has added sessions that get one copy for each Subscription Identifier.

func fillCopies(t *testing.T, o *operator) {
	t.Helper()
	o.run(t, "settings", "set", "mqtt.copy_per_subscription", "flows*")
	// overlap subscribes a client twice to the topic that is its ID, and returns the first copy of a message.
	overlap := func(id string) mqtt.Publish {
		d := connect(t, o.c.Nodes[0], id, idle)
		defer d.Close()
		for i, filter := range []string{id, id + "/#"} {
			p := &mqtt.Subscribe{SubscriptionID: uint32(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 1}}}
			if _, err := d.SubscribePacket(t.Context(), p); err != nil {
				t.Fatal(err)
			}
		}
		d.publish(t, message(id, "old", 1))
		return d.wait(t, 1)[0]
	}
	probes := 0
	harness.Wait(t, patience, "the setting", func(context.Context) error {
		probes++
		if ids := overlap(fmt.Sprint("flows-probe-", probes)).SubscriptionIDs; len(ids) != 1 {
			return fmt.Errorf("a copy has the identifiers %v", ids)
		}
		return nil
	})
	overlap("flows")
}

func verifyCopies(t *testing.T, o *operator, dir string) {
	t.Helper()
	if format, _ := strconv.Atoi(filepath.Base(dir)[1:]); format < 12 {
		return
	}
	connect(t, o.c.Nodes[0], "copies-source").publish(t, message("flows", "new", 1))
	got := ""
	for _, p := range connect(t, o.c.Nodes[1], "flows").wait(t, 4) {
		got += fmt.Sprint(string(p.Payload), p.SubscriptionIDs)
	}
	if got != "old[1]old[2]new[1]new[2]" {
		t.Errorf("the session got %s", got)
	}
}
