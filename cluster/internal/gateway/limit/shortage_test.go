package limit_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// begin publishes in the background. The channel gets the code of the acknowledgement.
func begin(t *testing.T, c *mqttc.Client, p mqtt.Publish) <-chan mqtt.ReasonCode {
	answer := make(chan mqtt.ReasonCode, 1)
	go func() {
		ack, err := c.Publish(t.Context(), &p)
		if err != nil {
			ack.Code = mqtt.UnspecifiedError
		}
		answer <- ack.Code
	}()
	return answer
}

// waits reports whether a publish stays unanswered, with its connection open.
func waits(answer <-chan mqtt.ReasonCode) bool {
	time.Sleep(2 * time.Second)
	return len(answer) == 0
}

func wantAccepted(t *testing.T, answer <-chan mqtt.ReasonCode) {
	t.Helper()
	select {
	case code := <-answer:
		if code.Failed() {
			t.Fatalf("a publish was answered with %v", code)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("a publish still waits")
	}
}

// A queue that fills the disk shrinks under drop_oldest. Otherwise its publishers wait, and other topics are served.
func TestQueueThatFillsTheDisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ policy, filter, name string }{
		{"drop_oldest", "a", `session "sub"`}, {"refuse", "a", `session "sub"`}, {"refuse", "$share/g/a", `subscription "$share/g/a"`},
	} {
		clustertest.SimulateSubtest(t, c.policy+" "+c.filter, func(t *testing.T) {
			var g gauges
			cfg := clustertest.Config(t, t.TempDir())
			cfg.Limits, cfg.Settings.Shards, cfg.Settings.InboxOverflow, cfg.Settings.InboxMaxBytes = g.config(), 1, c.policy, 1<<30
			n, _ := clustertest.StartCounted(t, cfg)
			pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "sub", false, nil)
			clustertest.Subscribe(t, sub, c.filter, 1)
			clustertest.Subscribe(t, sub, "#", 0) // adds nothing to the queue
			sub.Abort()
			g.disk.Store(2500)
			waitAlarm(t, n, "disk_short", true)
			var answer <-chan mqtt.ReasonCode
			held := false
			clustertest.WaitFor(t, time.Minute, "the policy to apply", func() string {
				if !held {
					answer = begin(t, pub, mqtt.Publish{Topic: []byte("a"), Payload: make([]byte, 100), QoS: 1})
				}
				held = waits(answer)
				shrunk := n.Groups.Replica(1).State.Settings().InboxMaxBytes < 1<<30
				reasons := fmt.Sprint(n.Status(t.Context()).Reasons)
				if held != (c.policy == "refuse") || shrunk == held || !strings.Contains(reasons, c.name) {
					return fmt.Sprintln("held", held, "shrunk", shrunk, reasons)
				}
				return ""
			})
			wantAccepted(t, begin(t, clustertest.Dial(t, n, "other", true, nil), mqtt.Publish{Topic: []byte("b"), QoS: 1}))
			g.disk.Store(1 << 30)
			waitAlarm(t, n, "disk_short", false)
			wantAccepted(t, answer)
		})
	}
}

// A stream at its size limit takes no more space. It would never shrink either, so a refusal would not end.
func TestStreamAtItsLimitIsNotRefused(t *testing.T) {
	clustertest.Simulate(t, testStreamAtItsLimitIsNotRefused)
}

func testStreamAtItsLimitIsNotRefused(t *testing.T) {
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits, cfg.Settings.Shards = g.config(), 1
	n, _ := clustertest.StartCounted(t, cfg)
	for name, size := range map[string]uint64{"small": 1000, "large": 1 << 30} {
		if _, err := n.CreateStream(t.Context(), view.NewStream{Name: name, Filter: name, MaxBytes: size}); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(topic string) bool {
		_, err := n.BeginPublish(t.Context(), &view.Message{Topic: topic, Payload: strings.Repeat("x", 600), QoS: 1})()
		return errors.Is(err, view.ErrStorageFull)
	}
	g.disk.Store(2500)
	waitAlarm(t, n, "disk_short", true)
	refused("small")
	clustertest.WaitFor(t, time.Minute, "the growing stream to be refused", func() string {
		if !refused("large") {
			return "accepted"
		}
		return ""
	})
	if refused("small") {
		t.Error("a stream that cannot grow is refused")
	}
}

// The disk loses what the queue gains. The node warns days ahead, holds the publisher back, and releases it when the
// session is removed.
func TestForgottenSubscriberFillsTheDisk(t *testing.T) {
	clustertest.Simulate(t, testForgottenSubscriberFillsTheDisk)
}

func testForgottenSubscriberFillsTheDisk(t *testing.T) {
	const least, size = 1 << 20, 100 << 10
	var g gauges
	cfg := clustertest.Config(t, t.TempDir())
	cfg.Limits, cfg.Settings.Shards, cfg.Settings.InboxOverflow = g.config(), 1, "refuse"
	cfg.Limits.DiskFreeMin = least
	g.disk.Store(3*least + 432*size) // for three days, at one message in ten minutes
	n, _ := clustertest.StartCounted(t, cfg)
	pub, sub := clustertest.Dial(t, n, "pub", true, nil), clustertest.Dial(t, n, "old app", false, nil)
	clustertest.Subscribe(t, sub, "data/#", 1)
	sub.Abort()
	send := func() <-chan mqtt.ReasonCode {
		return begin(t, pub, mqtt.Publish{Topic: []byte("data/1"), Payload: make([]byte, size), QoS: 1})
	}
	time.Sleep(65 * time.Second) // the forecast begins after a minute
	wantAccepted(t, send())
	g.disk.Add(-size)
	time.Sleep(10 * time.Minute)
	const remedy = `session "old app" has been offline for 11 minutes; if its client will not return, delete it and its ` +
		`messages with: flotilla session rm 'old app';`
	st := n.Status(t.Context())
	if hints := fmt.Sprint(st.Hints); !st.Healthy || !strings.Contains(hints, "will be full in about 3 days") || !strings.Contains(hints, remedy) {
		t.Fatalf("healthy is %v, and the hints are %s", st.Healthy, hints)
	}

	g.disk.Store(3*least - 1)
	waitAlarm(t, n, "disk_short", true)
	accepted, answer := 1, send()
	for ; !waits(answer) && accepted < 10; accepted, answer = accepted+1, send() {
		wantAccepted(t, answer)
	}
	if reasons := fmt.Sprint(n.Status(t.Context()).Reasons); len(answer) > 0 || !strings.Contains(reasons, "flotilla session rm 'old app';") {
		t.Fatalf("%d messages were accepted, and the reasons are %s", accepted, reasons)
	}
	if in, _ := n.Groups.Replica(1).State.Session(command.SessionKey{ClientID: "old app"}); int(in.InboxMessages) != accepted {
		t.Errorf("the queue has %d of %d acknowledged messages", in.InboxMessages, accepted)
	}
	wantAccepted(t, begin(t, clustertest.Dial(t, n, "other", true, nil), mqtt.Publish{Topic: []byte("alarm"), QoS: 1}))
	if _, err := n.EndSession(t.Context(), "old app"); err != nil {
		t.Fatal(err)
	}
	wantAccepted(t, answer)
}
