package sim

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// sendDelayed sends a CONNECT and further packets without waiting. The node reads them after Hub.HealAll.
func sendDelayed(t *testing.T, w *World, m *machine, id string, packets ...mqtt.Packet) *sessiontest.Client {
	host := fmt.Sprint(id, "-", time.Now().UnixMilli())
	nc, err := w.Hub.Node(host).Dial(t.Context(), m.id+":1883")
	if err != nil {
		t.Fatal(err)
	}
	w.Hub.Cut(host, m.id)
	c := sessiontest.NewClient(nc, mqtt.V311)
	t.Cleanup(func() { c.Close() })
	c.MustSend(t, &mqtt.Connect{ClientID: id, CleanStart: true, Will: &mqtt.Will{Topic: "will/" + id, QoS: 1}})
	c.MustSend(t, packets...)
	return c
}

func retainOf(id, value string) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte("value/" + id), Payload: []byte(value), Retain: true}
}

// visit makes a clean session, and ends it.
func visit(t *testing.T, w *World, m *machine, id string) {
	mc, err := mqttc.Dial(t.Context(), mqttc.Options{ClientID: id, Clean: true, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
		return w.Hub.Node("host-"+id).Dial(ctx, m.id+":1883")
	}})
	if err != nil {
		t.Fatal(err)
	}
	_ = mc.Close() // it never fails
}

func TestAbandonedConnectReplacesNothing_I9_I13_I15(t *testing.T) {
	bubble(t, 902, func(t *testing.T, o Options) {
		w := formed(t, o)
		watcher := mustDialDevice(t, w, w.nodes[0], "watcher", "value/#", "will/#")
		large := strings.Repeat("x", 100<<10)
		for i := range 2 {
			id := func(name string) string { return fmt.Sprint(name, i) }
			sendDelayed(t, w, w.nodes[i], id("small"), retainOf(id("small"), "old")).Close()
			sendDelayed(t, w, w.nodes[i], id("ended"), retainOf(id("ended"), "old"), &mqtt.Disconnect{}).Close()
			sendDelayed(t, w, w.nodes[i], id("large"), retainOf(id("large"), large)) // its close is stuck behind the payload
		}
		time.Sleep(200 * time.Millisecond)
		working := map[string]*device{}
		for _, id := range []string{"small0", "small1", "large0", "large1"} {
			working[id] = mustDialDevice(t, w, w.nodes[0], id)
		}
		visit(t, w, w.nodes[0], "ended0")
		visit(t, w, w.nodes[0], "ended1")
		time.Sleep(time.Second)
		w.Hub.HealAll()
		time.Sleep(3 * time.Second)
		for id, d := range working {
			if isClosed(d.Done()) {
				t.Errorf("the newer connection of %s was closed", id)
			}
		}
		for len(watcher.got) > 0 {
			t.Errorf("a message was published to %s", <-watcher.got)
		}
		w.Close(true)
	})
}

func TestLateConnectThatIsTheNewestPublishes(t *testing.T) {
	bubble(t, 903, func(t *testing.T, o Options) {
		w := formed(t, o)
		watcher := mustDialDevice(t, w, w.nodes[0], "watcher", "value/#")
		for i := range 2 {
			visit(t, w, w.nodes[i], fmt.Sprint("ended", i))
			mustDialDevice(t, w, w.nodes[i], fmt.Sprint("connected", i))
		}
		time.Sleep(300 * time.Millisecond)
		ids := []string{"new", "ended0", "ended1", "connected0", "connected1", "again", "again", "again", "again"}
		for _, id := range ids {
			sendDelayed(t, w, w.nodes[0], id, retainOf(id, "v"), &mqtt.Disconnect{}).Close()
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		w.Hub.HealAll()
		time.Sleep(3 * time.Second)
		if len(watcher.got) != len(ids) {
			t.Errorf("%d of %d messages arrived", len(watcher.got), len(ids))
		}
		w.Close(true)
	})
}

func TestAbandonedConnectAfterAClockStep_I9(t *testing.T) {
	lending(t, 904, 3, func(l lender) {
		sendDelayed(l.t, l.w, l.at, "c", retainOf("c", "old")).Close()
		time.Sleep(time.Second)
		working := mustDialDevice(l.t, l.w, l.at, "c")
		l.at.skew.Add(int64(time.Minute))
		l.w.Hub.HealAll()
		if time.Sleep(3 * time.Second); isClosed(working.Done()) {
			l.t.Error("the newer connection was closed")
		}
	})
}

// publishAndClose retains a value without waiting for the CONNACK.
func publishAndClose(t *testing.T, w *World, m *machine, id string) {
	nc, err := w.Hub.Node("host-"+id).Dial(t.Context(), m.id+":1883")
	if err != nil {
		t.Fatal(err)
	}
	c := sessiontest.NewClient(nc, mqtt.V311)
	c.MustSend(t, &mqtt.Connect{ClientID: id, CleanStart: true}, retainOf(id, "v"), &mqtt.Disconnect{})
	c.Close()
}

// By the shard's clock, the client's connection from before the outage is younger than the one that is held.
func TestConnectHeldDuringAnOutagePublishes(t *testing.T) {
	lending(t, 905, 3, func(l lender) {
		t, w := l.t, l.w
		visit(t, w, w.nodes[1], "c")
		time.Sleep(100 * time.Millisecond)
		for _, m := range w.nodes {
			w.fault("isolate " + m.id)
			w.cutPeers(m)
		}
		time.Sleep(3 * leaseLost)
		publishAndClose(t, w, w.nodes[0], "c")
		l.partition(2 * time.Second)
		time.Sleep(3 * time.Second)
		if _, there, err := w.running(l.at).RetainedMessage(t.Context(), "value/c", false); !there {
			t.Errorf("the message was not published (%v)", err)
		}
	})
}

// A node without a lease holds the CONNECT, and the client connects to another one.
func TestHeldConnectReplacesNothing_I9(t *testing.T) {
	lending(t, 906, 3, func(l lender) {
		t, w, far := l.t, l.w, l.others()[0]
		visit(t, w, l.at, "c")
		w.fault("isolate " + far.id)
		w.cutPeers(far)
		time.Sleep(3 * leaseLost)
		publishAndClose(t, w, far, "c")
		time.Sleep(200 * time.Millisecond)
		working := mustDialDevice(t, w, l.at, "c")
		l.partition(0)
		if time.Sleep(3 * time.Second); isClosed(working.Done()) {
			t.Error("the newer connection was closed")
		}
	})
}

// The time is simulated, so it measures only how long the CONNECTs wait for each other.
func TestLateConnectsDoNotBlockAdmission(t *testing.T) {
	lending(t, 907, 3, func(l lender) {
		for i := range 600 {
			id := fmt.Sprint("c", i)
			sendDelayed(l.t, l.w, l.at, id, retainOf(id, "v"), &mqtt.Disconnect{}).Close()
		}
		time.Sleep(2 * time.Second)
		l.w.Hub.HealAll()
		time.Sleep(50 * time.Millisecond)
		began := time.Now()
		if mustDialDevice(l.t, l.w, l.at, "live"); time.Since(began) > 200*time.Millisecond {
			l.t.Errorf("a live client waited for %v", time.Since(began))
		}
		time.Sleep(3 * time.Second)
		for i := range 600 {
			if _, there, err := l.w.running(l.at).RetainedMessage(l.t.Context(), fmt.Sprint("value/c", i), false); !there {
				l.t.Fatalf("message %d was not published (%v)", i, err)
			}
		}
	})
}
