package session_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// device is both ends of what an MQTT-SN gateway holds for the client d.
type device struct {
	*session.Device
	*sessiontest.Client
	r *rig
}

func (r *rig) dialDevice(opt session.DeviceOptions) device {
	a, b := sessiontest.Pipe(64 << 10)
	handle := r.nodes[len(r.nodes)-1].Server.ServeDevice(b, session.Meta{Listener: "sn", Transport: "sn"}, opt)
	return device{handle, sessiontest.NewClient(a, mqtt.V5), r}
}

func (r *rig) device(cn mqtt.Connect) device {
	r.Helper()
	d := r.dialDevice(session.DeviceOptions{})
	cn.ClientID, cn.ReceiveMaximum = "d", 1
	d.Connect(r.T, &cn)
	return d
}

func (r *rig) wake(silent bool) device {
	r.Helper()
	d := r.dialDevice(session.DeviceOptions{Wake: true, Silent: silent})
	d.Connect(r.T, &mqtt.Connect{ClientID: "d", ReceiveMaximum: 1})
	return d
}

func (d device) sleep(seconds uint16) {
	d.r.Helper()
	done := d.Sleep(seconds)
	d.MustSend(d.r.T, &mqtt.Disconnect{})
	select {
	case err := <-done:
		if err != nil {
			d.r.Fatalf("sleep: %v", err)
		}
	case <-time.After(time.Minute):
		d.r.Fatal("the sleep is not confirmed")
	}
}

func (d device) take(topic string) {
	d.r.Helper()
	if p := d.ExpectPublish(d.r.T, topic, "x"); p.QoS > 0 {
		d.ExpectNothing(d.r.T, time.Second)
		d.MustSend(d.r.T, &mqtt.Puback{PacketID: p.PacketID})
	}
}

func isRefusal(err error) bool { return errors.As(err, new(*session.RefusedError)) }

func TestTopicIDsWaitForTheirCommit_I39(t *testing.T) {
	run(t, func(r *rig) {
		d, ctx := r.device(mqtt.Connect{}), r.Context()
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
		if id, err := d.Register(ctx, "a"); !errors.Is(err, session.ErrUnavailable) {
			r.Fatalf("without a commit: ID %d, %v", id, err)
		}
		r.cl.ReleaseAll()
		for _, bad := range []string{"", "a/#", "\xff", "a\x00"} {
			if _, err := d.Register(ctx, bad); !isRefusal(err) {
				r.Errorf("%q: %v", bad, err)
			}
		}
		a, errA := d.Register(ctx, "a")
		b, errB := d.Introduce(ctx, "b")
		if _, known := d.TopicID("b"); errA != nil || errB != nil || a == b || known {
			r.Fatalf("IDs %d and %d, known %v: %v, %v", a, b, known, errA, errB)
		}
		for i := range command.MaxTopicIDs - 1 {
			if _, err := d.Register(ctx, sprint(i)); err != nil {
				r.Fatal(err)
			}
		}
		if _, ok := d.Topic(b); ok {
			r.Error("the connection keeps an ID that its session has evicted")
		}
		if _, err := d.Introduce(ctx, "c"); !isRefusal(err) {
			r.Errorf("a full table: %v", err)
		}
		again := r.device(mqtt.Connect{})
		if id, known := again.TopicID("a"); id != a || known {
			r.Errorf("after CONNECT: ID %d, known %v; want %d, unknown", id, known, a)
		}
	})
}

func TestWillUpdatesAreCheckedAndMerged(t *testing.T) {
	run(t, func(r *rig) {
		r.nodes[0].Server.Enforce(fewer{prefix: "no"})
		watcher := r.open(mqtt.V5, "watcher")
		watcher.Subscribe(r.T, 0, "will/#")
		d, ctx := r.device(mqtt.Connect{}), r.Context()
		if err := d.SetWillMessage(ctx, []byte("x")); !isRefusal(err) {
			r.Errorf("a payload without a topic: %v", err)
		}
		if err := errors.Join(d.SetWillTopic(ctx, "will/1", 1, false), d.SetWillMessage(ctx, []byte("x"))); err != nil {
			r.Fatal(err)
		}
		d.MustSend(r.T, &mqtt.Disconnect{})
		d.ExpectClosed(r.T)
		d = r.device(mqtt.Connect{})
		for _, bad := range []string{"no", "will/#", "\xff"} {
			if err := d.SetWillTopic(ctx, bad, 0, false); !isRefusal(err) {
				r.Errorf("%q: %v", bad, err)
			}
		}
		if err := d.SetWillTopic(ctx, "will/2", 0, false); err != nil {
			r.Fatal(err)
		}
		d.Close()
		watcher.ExpectPublish(r.T, "will/2", "x")
	})
}

func TestSleepFollowsAcknowledgementsAndWaitsForItsCommit_I40(t *testing.T) {
	run(t, func(r *rig) {
		d := r.device(mqtt.Connect{CleanStart: true})
		d.Subscribe(r.T, 1, "down")
		r.arrive("down", false)
		p := d.ExpectPublish(r.T, "down", "x")
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true })
		done := d.Sleep(60)
		d.MustSend(r.T, pub("up", "x", 1, 9), &mqtt.Puback{PacketID: p.PacketID}, &mqtt.Disconnect{})
		var order []string
		for settle(); len(r.cl.Held()) > 0; settle() {
			if len(done) > 0 {
				r.Fatalf("the sleep is confirmed after %v, before %s", order, r.cl.Held()[0].What)
			}
			order = append(order, r.cl.Held()[0].What)
			r.cl.Release(0)
		}
		expect[*mqtt.Puback](r, d.Client)
		time.Sleep(10 * time.Second) // longer than a clean session's expiry
		if s, _ := r.cl.Session("d"); <-done != nil || s.SleepS != 60 || len(s.Inbox) > 0 || order[len(order)-1] != "sleep" {
			r.Errorf("session %+v after the commits %v", s, order)
		}
	})
}

func TestSleepFailsIfTheConnectionEndsOtherwise(t *testing.T) {
	run(t, func(r *rig) {
		d := r.device(mqtt.Connect{CleanStart: true})
		if <-d.Sleep(0) == nil {
			r.Error("an active client sleeps without a duration")
		}
		done := d.Sleep(60)
		d.Close()
		if <-done == nil || <-d.Sleep(60) == nil {
			r.Error("a lost connection confirms a sleep")
		}
		settle()
		if s, ok := r.cl.Session("d"); ok {
			r.Errorf("a clean session outlives its connection: %+v", s)
		}
	})
}

func TestWakeDeliversUpToTheEndOfTheInbox_I41(t *testing.T) {
	run(t, func(r *rig) {
		d := r.device(mqtt.Connect{})
		d.Subscribe(r.T, 1, "one/#")
		d.Subscribe(r.T, 0, "zero")
		settle() // a pending replay would let the wake go past the end
		d.sleep(60)
		r.arrive("zero", false)
		r.arrive("one/1", false)
		r.cl.Set(func(f *sessiontest.Faults) { f.FailFetches = 3 })
		d = r.wake(false)
		d.MustSend(r.T, &mqtt.Pingreq{})
		r.arrive("one/late", false)
		d.take("zero")
		d.take("one/1")
		expect[*mqtt.Pingresp](r, d.Client)
		d.ExpectNothing(r.T, time.Second)
		d.sleep(0)

		d = r.wake(false)
		d.take("one/late")
		expect[*mqtt.Pingresp](r, d.Client)
	})
}

func TestWakeDeliversPendingRetainedMessages(t *testing.T) {
	run(t, func(r *rig) {
		r.arrive("kept", true)
		release := r.cl.HoldReads()
		d := r.device(mqtt.Connect{})
		d.Subscribe(r.T, 1, "kept")
		d.sleep(60)
		release()
		d = r.wake(false)
		d.take("kept")
		expect[*mqtt.Pingresp](r, d.Client)
	})
}

func TestWakesAreCountedAndRecordedSparingly(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		j, reg := journal.Open(journal.Config{Dir: dir}), prometheus.NewRegistry()
		defer j.Close()
		var mu sync.Mutex
		var events []string
		r := &rig{T: t, cl: sessiontest.New(), reg: reg}
		r.node(func(c *session.Config) {
			c.Recorder = recording.New(j)
			c.Events = func(name string, _ []zap.Field) {
				mu.Lock()
				defer mu.Unlock()
				events = append(events, name)
			}
		})
		defer r.stop()
		d := r.device(mqtt.Connect{})
		d.Subscribe(t, 1, "down")
		settle() // a wake with a pending replay is not empty
		d.sleep(60)
		settle()
		before := len(events)

		d = r.wake(false)
		expect[*mqtt.Pingresp](r, d.Client)
		r.cl.Set(func(f *sessiontest.Faults) { f.Hold = true }) // an empty wake needs no second commit
		d.sleep(0)
		r.cl.ReleaseAll()
		r.arrive("down", false)
		r.wake(true).sleep(120)
		r.wake(false).ExpectPublish(t, "down", "x")
		d = r.wake(false) // interrupts the last one
		d.take("down")
		expect[*mqtt.Pingresp](r, d.Client)
		if got := d.SleepSeconds(); got != 120 {
			t.Errorf("the sleep duration is %d s", got)
		}
		d.sleep(0)
		r.wake(true).MustSend(t, &mqtt.Disconnect{})
		settle()
		if len(events) > before {
			t.Errorf("wakes have caused the events %v", events[before:])
		}
		d = r.dialDevice(session.DeviceOptions{Wake: true})
		d.MustSend(t, &mqtt.Connect{Version: mqtt.V5, ClientID: "d"})
		if ack := expect[*mqtt.Connack](r, d.Client); !ack.Code.Failed() {
			t.Error("a client that has disconnected can wake")
		}
		settle()

		const wantCounts = "map[delivered:1 disconnected:1 empty:2 interrupted:1 refused:1]"
		if got := fmt.Sprint(labelled(t, reg, "flotilla_sn_wakes_total")); got != wantCounts {
			t.Errorf("counted %s, want %s", got, wantCounts)
		}
		page, err := j.Query(t.Context(), journal.Query{Kinds: journal.KindsOf(journal.Connected, journal.Disconnected, journal.Woke)})
		var got []string
		for _, rec := range page.Records {
			got = append(got, strings.TrimSpace(rec.Kind.String()+" "+rec.Reason))
		}
		want := []string{"connected", "disconnected sleep", "woke sleep", "woke takeover", "woke sleep", "woke client"}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("recorded %q, want %q: %v", got, want, err)
		}
	})
}

func TestDeviceKeepsItsKeepAlive(t *testing.T) {
	runCfg(t, func(c *session.Config) { c.MaxKeepAlive = time.Second }, func(r *rig) {
		d := r.device(mqtt.Connect{KeepAlive: 10})
		for range 3 {
			d.ExpectNothing(r.T, 12*time.Second)
			d.Heard()
		}
		time.Sleep(16 * time.Second)
		d.ExpectClosed(r.T)
	})
}

// bannedAddress are rights without one address, and without the topics that begin with "no".
type bannedAddress struct{ fewer }

func (bannedAddress) Bar(id *session.Identity) session.Bar {
	if id.Addr.String() == "10.0.0.66" {
		return session.BarBanned
	}
	return session.NoBar
}

func TestUnconnectedPublishesObeyBansACLAndRates(t *testing.T) {
	runCfg(t, func(c *session.Config) { c.ClientMessages, c.MaxPacketSize = 5, 1024 }, func(r *rig) {
		srv := r.nodes[0].Server
		srv.Enforce(bannedAddress{fewer{prefix: "no", barred: "nobody"}})
		r.cl.SetPredefined("", 7, "meters/all")
		watcher := r.open(mqtt.V5, "watcher")
		watcher.Subscribe(r.T, 0, "#")
		send := func(host byte, p session.UnconnectedPublish) error {
			return srv.PublishUnconnected(r.Context(), session.Meta{Peer: &net.UDPAddr{IP: net.IPv4(10, 0, 0, host)}}, p)
		}
		for _, p := range []session.UnconnectedPublish{{Topic: "no"}, {Topic: "a#"}, {PredefinedID: 8}, {Topic: "ok", Payload: make([]byte, 1024)}} {
			if err := send(1, p); !isRefusal(err) {
				r.Errorf("topic %q, ID %d: %v", p.Topic, p.PredefinedID, err)
			}
		}
		if err := send(66, session.UnconnectedPublish{Topic: "ok"}); !isRefusal(err) {
			r.Errorf("a banned address: %v", err)
		}
		p := session.UnconnectedPublish{PredefinedID: 7, Payload: []byte("x")}
		for range 2 {
			accepted := 0
			for range 100 {
				if send(1, p) == nil {
					accepted++
					watcher.ExpectPublish(r.T, "meters/all", "x")
				}
			}
			if accepted < 5 || accepted > 6 {
				r.Errorf("%d of a burst were accepted at a rate of 5", accepted)
			}
			watcher.ExpectNothing(r.T, 2*time.Second)
		}
	})
}

// spentTenant is a tenant with a packet size limit, whose rate allows left more publishes.
type spentTenant struct {
	session.Quotas
	left int
}

func (*spentTenant) TenantLimits(string) *[command.LimitCount]uint64 {
	return &[command.LimitCount]uint64{command.ClientPacketSize: 100}
}

func (s *spentTenant) Allow(string, int) bool {
	s.left--
	return s.left >= 0
}

func TestUnconnectedPublishesObeyTheirTenantsLimits(t *testing.T) {
	runCfg(t, func(c *session.Config) { c.Quotas = &spentTenant{left: 1} }, func(r *rig) {
		for i, size := range []int{100, 1, 1} {
			p := session.UnconnectedPublish{Topic: "ab", Payload: make([]byte, size)}
			if err := r.nodes[0].Server.PublishUnconnected(r.Context(), session.Meta{}, p); isRefusal(err) != (i != 1) {
				r.Errorf("publish %d: %v", i, err)
			}
		}
		if n := r.cl.Published(); n != 1 {
			r.Errorf("%d messages were published, want 1", n)
		}
	})
}
