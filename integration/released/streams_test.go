package released

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Format 11 (feature level 17) has added streams, delayed messages and declared queues.

// logbookEntry has its payload as its flotilla-id.
func logbookEntry(payload string) *mqtt.Publish {
	p := message("logbook/1", payload, 1)
	p.Props, _ = (&mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: "flotilla-id", Value: payload}}}).Append(nil)
	return p
}

func fillStreams(t *testing.T, o *operator) {
	t.Helper()
	o.run(t, "stream", "create", "logbook", "--filter", "logbook/#", "--max-age", "36500d", "--partitions", "4", "--dedup-window", "36500d")
	o.run(t, "share", "create", "chores", "--filter", "chores/#", "--delivery-limit", "3", "--dead-letter-expired")
	source, reader := connect(t, o.c.Nodes[0], "logbook-source"), connect(t, o.c.Nodes[0], "logbook-reader", idle)
	source.publish(t, logbookEntry("before"))
	reader.subscribe(t, "$stream/logbook", 1)
	_ = reader.Close()
	source.publish(t, logbookEntry("after"))
	source.publish(t, message("$delayed/42949669/chores/later", "later", 1))
	stale := message("chores/stale", "stale", 1)
	stale.HasExpiry, stale.Expiry = true, 1
	source.publish(t, stale)
	source.publish(t, message("chores/fresh", "fresh", 1))
	o.awaitListedOnce(t, "chores/stale", "share messages chores --dead")
}

// awaitListedOnce waits until the outputs of some commands together name a topic once.
func (o *operator) awaitListedOnce(t *testing.T, topic string, commands ...string) {
	t.Helper()
	harness.Wait(t, patience, "a message on "+topic, func(context.Context) error {
		out := ""
		for _, c := range commands {
			out += o.run(t, strings.Fields(c)...)
		}
		if strings.Count(out, topic) != 1 {
			return fmt.Errorf("%q printed %s", commands, out)
		}
		return nil
	})
}

func verifyStreams(t *testing.T, o *operator, dir string) {
	t.Helper()
	if format, _ := strconv.Atoi(filepath.Base(dir)[1:]); format < 11 {
		return
	}
	source := connect(t, o.c.Nodes[0], "logbook-source")
	source.publish(t, logbookEntry("before"))
	source.publish(t, logbookEntry("new"))
	if got := payloads(connect(t, o.c.Nodes[1], "logbook-reader").wait(t, 2)); !slices.Equal(got, []string{"after", "new"}) {
		t.Errorf("the stream's reader got %q", got)
	}
	o.awaitListedOnce(t, "chores/fresh", "share messages chores")
	o.awaitListedOnce(t, "chores/stale", "share messages chores --dead")
	o.awaitListedOnce(t, "chores/later", "delayed ls", "share messages chores") // it is due in a backup of over 497 days
}
