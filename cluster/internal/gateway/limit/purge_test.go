package limit_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A purge is the remedy for a full queue and a full disk, so neither may refuse it.
func TestPurgeRelievesAFullQueueOnAFullDisk(t *testing.T) {
	clustertest.Simulate(t, testPurgeRelievesAFullQueueOnAFullDisk)
}

func testPurgeRelievesAFullQueueOnAFullDisk(t *testing.T) {
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits, cfg.Settings.InboxMaxMessages, cfg.Settings.InboxOverflow = g.config(), 2, "refuse"
	n, _ := clustertest.StartCounted(t, cfg)
	pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "sub", false, nil)
	clustertest.Subscribe(t, sub, "a", 1)
	sub.Abort()
	send := func() mqtt.ReasonCode { return clustertest.Send(t, pub, mqtt.Publish{Topic: []byte("a"), QoS: 1}) }
	if codes := [3]mqtt.ReasonCode{send(), send(), send()}; codes != [3]mqtt.ReasonCode{mqtt.Success, mqtt.Success, mqtt.QuotaExceeded} {
		t.Fatalf("codes %v", codes)
	}
	plenty := g.disk.Swap(999)
	waitAlarm(t, n, "disk_low", true)
	if out, err := n.PurgeInbox(t.Context(), "sub", "test"); err != nil || out.Purged != 2 || out.Remaining != 0 {
		t.Fatalf("%+v, %v", out, err)
	}
	g.disk.Store(plenty)
	clustertest.WaitFor(t, time.Minute, "the queue to take messages again", func() string {
		if code := send(); code != mqtt.Success {
			return code.String()
		}
		return ""
	})
}
