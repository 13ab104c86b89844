package session_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// admitting is a node with admission control, whose windows change only when a test fills them.
type admitting struct {
	*rig
	control *admission.Controller
	logins  atomic.Int32
}

func (a *admitting) Authenticate(context.Context, *session.Credentials) (session.Principal, error) {
	a.logins.Add(1)
	return session.Principal{}, nil
}

func runAdmitting(t *testing.T, fn func(a *admitting)) {
	a := &admitting{control: admission.New()}
	runCfg(t, func(c *session.Config) { c.Admission, c.Authenticator = a.control, a }, func(r *rig) {
		a.rig = r
		fn(a)
	})
}

func (a *admitting) overload(class admission.Class) (end func()) {
	ticket, _ := a.control.TryAcquire(class, 1<<15)
	return func() {
		a.control.Release(&ticket)
		settle()
	}
}

func (a *admitting) sendConnect(id string) *sessiontest.Client {
	c := a.dial(mqtt.V311)
	c.MustSend(a.T, &mqtt.Connect{ClientID: id, CleanStart: true, KeepAlive: 2})
	return c
}

func TestConnectWaitsBeforeItsLogin(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		end := a.overload(admission.Connect)
		late := a.sendConnect("late")
		late.ExpectNothing(a.T, 4*time.Second)
		patient, gone := a.sendConnect("patient"), a.sendConnect("gone")
		time.Sleep(2 * time.Second)
		late.ExpectClosed(a.T)
		gone.Close()
		if a.logins.Load() != 0 || a.control.Shedding() {
			t.Errorf("%d logins and shedding %v during the wait, want neither", a.logins.Load(), a.control.Shedding())
		}
		end()
		expect[*mqtt.Connack](a.rig, patient)
		if a.logins.Load() != 1 || !a.control.Shedding() {
			t.Errorf("%d logins and shedding %v after a client gave up, want 1 and true", a.logins.Load(), a.control.Shedding())
		}

		a.overload(admission.Connect)
		began := time.Now()
		if a.sendConnect("next").ExpectClosed(a.T); time.Since(began) > 2*time.Second {
			t.Errorf("closed after %v, want about %v", time.Since(began), admission.ShortWait)
		}
	})
}

func TestOverloadDelaysAConnectionButKeepsItAlive(t *testing.T) {
	for class, tc := range map[admission.Class]struct {
		request mqtt.Packet
		reply   mqtt.Type
	}{
		admission.Publish:   {pub("t", "x", 1, 1), mqtt.TypePuback},
		admission.Subscribe: {&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "u"}}}, mqtt.TypeSuback},
	} {
		runAdmitting(t, func(a *admitting) {
			c := a.sendConnect("device")
			expect[*mqtt.Connack](a.rig, c)
			end := a.overload(class)
			c.MustSend(a.T, tc.request)
			for range 60 {
				time.Sleep(time.Second)
				c.MustSend(a.T, &mqtt.Pingreq{})
				expect[*mqtt.Pingresp](a.rig, c)
			}
			end()
			if got := c.MustRecv(a.T).Type(); got != tc.reply {
				t.Errorf("got %v, want %v", got, tc.reply)
			}
		})
	}
}

// nextAdmitted ends an overload for one client at a time, and returns the topic that is published first.
func (a *admitting) nextAdmitted(queue func()) string {
	watcher := a.open(mqtt.V311, "watcher")
	watcher.Subscribe(a.T, 0, "from/+")
	var last admission.Ticket
	for ticket, ok := last, true; ok; ticket, ok = a.control.TryAcquire(admission.Publish, 1) {
		last = ticket
	}
	queue()
	time.Sleep(time.Second)
	a.control.Release(&last)
	return string(expect[*mqtt.Publish](a.rig, watcher).Topic)
}

func TestSmallestBacklogIsAdmittedFirst(t *testing.T) {
	for name, pause := range map[string]time.Duration{"sent at once": 0, "grown during the wait": time.Second} {
		runAdmitting(t, func(a *admitting) {
			busy, quiet := a.open(mqtt.V311, "busy"), a.open(mqtt.V311, "quiet")
			first := a.nextAdmitted(func() {
				for i := range uint16(3) {
					busy.MustSend(a.T, pub("from/busy", "x", 1, i+1))
					time.Sleep(pause)
				}
				settle()
				quiet.MustSend(a.T, pub("from/quiet", "x", 1, 1))
			})
			if settle(); first != "from/quiet" || a.cl.Published() != 4 {
				t.Errorf("%s: %s was the first of %d, want from/quiet and 4", name, first, a.cl.Published())
			}
		})
	}
}

func TestStreamingClientFollowsAQuietOneWithTheSameBacklog(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		streaming, quiet := a.open(mqtt.V311, "streaming"), a.open(mqtt.V311, "quiet")
		a.burst(streaming, *pub("t", "x", 1, 0), 40)
		first := a.nextAdmitted(func() {
			a.burst(streaming, *pub("from/streaming", "x", 1, 0), 3)
			a.burst(quiet, *pub("from/quiet", "x", 1, 0), 3)
		})
		if first != "from/quiet" {
			t.Errorf("%s was first, want from/quiet", first)
		}
	})
}

// recordConn returns few bytes from each read, as TLS does, and counts the instants at which a read returns.
type recordConn struct {
	net.Conn
	last, wakes atomic.Int64
}

func (c *recordConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 4)])
	if now := time.Now().UnixNano(); c.last.Swap(now) != now {
		c.wakes.Add(1)
	}
	return n, err
}

func TestWaitingConnectionDoesNotWakeForEachPublish(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		clientEnd, serverEnd := sessiontest.Pipe(1 << 20)
		conn, c := &recordConn{Conn: serverEnd}, sessiontest.NewClient(clientEnd, mqtt.V311)
		a.nodes[0].Server.Serve(conn, session.Meta{Listener: "mqtt", Transport: "tcp"})
		c.Connect(a.T, &mqtt.Connect{ClientID: "c", CleanStart: true, KeepAlive: 60})
		a.overload(admission.Publish)
		for i := range uint16(200) {
			c.MustSend(a.T, pub("t", "x", 1, i+1))
			time.Sleep(11 * time.Millisecond)
		}
		c.MustSend(a.T, &mqtt.Pingreq{})
		if p, err := c.RecvWithin(251 * time.Millisecond); err != nil || p.Type() != mqtt.TypePingresp {
			t.Errorf("got %v and %v, want a PINGRESP within 250 ms", p, err)
		}
		if got := conn.wakes.Load(); got > 20 {
			t.Errorf("it woke %d times in 2.2 s, want at most 20", got)
		}
	})
}

func TestWaitingConnectionAnswersAPingWithoutPolling(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		c := a.sendConnect("device")
		expect[*mqtt.Connack](a.rig, c)
		a.overload(admission.Publish)
		c.MustSend(a.T, pub("t", "x", 1, 1))
		for range 3 {
			time.Sleep(1234567 * time.Microsecond)
			sent := time.Now()
			c.MustSend(a.T, &mqtt.Pingreq{})
			if expect[*mqtt.Pingresp](a.rig, c); time.Since(sent) != 0 {
				t.Errorf("the PINGRESP waited %v for a timer", time.Since(sent))
			}
		}
	})
}

func TestPingBehindALongBacklogIsAnswered(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		c := a.nodes[0].DialPipe(mqtt.V311, 1<<20)
		c.Connect(a.T, &mqtt.Connect{ClientID: "c", CleanStart: true, KeepAlive: 6})
		a.overload(admission.Publish)
		large := *pub("t", string(make([]byte, 4<<10)), 1, 0)
		a.burst(c, large, 5)
		c.ExpectNothing(a.T, 5*time.Second)
		a.burst(c, large, 60)
		c.MustSend(a.T, &mqtt.Pingreq{})
		if p, err := c.RecvWithin(3 * time.Second); err != nil || p.Type() != mqtt.TypePingresp {
			t.Errorf("got %v and %v, want a PINGRESP within half of the keep-alive", p, err)
		}
	})
}

// A turn may use up the read-ahead, although the PINGREQ is still far behind.
func TestPingBehindABacklogIsAnsweredAcrossTurns(t *testing.T) {
	for _, tc := range []struct {
		keepAlive uint16
		size      int
		every     time.Duration
	}{{2, 4000, 500 * time.Millisecond}, {5, 16000, time.Second}, {30, 70000, 5 * time.Second}} {
		runAdmitting(t, func(a *admitting) {
			c := a.nodes[0].DialPipe(mqtt.V311, 8<<20)
			c.Connect(a.T, &mqtt.Connect{ClientID: "c", CleanStart: true, KeepAlive: tc.keepAlive})
			ticket, _ := a.control.TryAcquire(admission.Publish, 1<<15)
			a.burst(c, *pub("t", string(make([]byte, tc.size)), 1, 0), 100)
			c.MustSend(a.T, &mqtt.Pingreq{})
			limit := time.Duration(tc.keepAlive) * time.Second / 2
			for left := limit; left > 0; left -= tc.every {
				if time.Sleep(min(left, tc.every)); left > tc.every {
					next := a.control.Enqueue(admission.Publish, "another tenant", admission.Demand{Cost: 1 << 15})
					a.control.Release(&ticket)
					ticket, _ = next.Wait(context.Background())
				}
			}
			if pubacks, pingresps := received(c); pubacks == 0 || pingresps == 0 {
				t.Errorf("%+v: %d PUBACKs and %d PINGRESPs within %v, want some of each", tc, pubacks, pingresps, limit)
			}
		})
	}
}

// received counts the PUBACKs and the PINGRESPs that have arrived.
func received(c *sessiontest.Client) (pubacks, pingresps int) {
	for {
		p, err := c.RecvWithin(time.Millisecond)
		switch {
		case err != nil:
			return pubacks, pingresps
		case p.Type() == mqtt.TypePuback:
			pubacks++
		case p.Type() == mqtt.TypePingresp:
			pingresps++
		}
	}
}

func TestEarlierOverloadCausesNoUnrequestedPingresp(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		c := a.nodes[0].DialPipe(mqtt.V311, 1<<20)
		c.Connect(a.T, &mqtt.Connect{ClientID: "c", CleanStart: true, KeepAlive: 30})
		for range 2 {
			end := a.overload(admission.Publish)
			a.burst(c, *pub("t", string(make([]byte, 4000)), 1, 0), 40)
			time.Sleep(time.Second)
			end()
			time.Sleep(20 * time.Second)
			if pubacks, pingresps := received(c); pubacks != 40 || pingresps != 0 {
				t.Errorf("%d PUBACKs and %d PINGRESPs, want 40 and 0", pubacks, pingresps)
			}
		}
	})
}

func TestWorkerIsNotHeldUpByItsResults(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		worker, _ := a.durableMax(mqtt.V5, "worker", 100)
		worker.Subscribe(a.T, 1, "job")
		device := a.open(mqtt.V311, "device")
		first := a.nextAdmitted(func() {
			device.MustSend(a.T, pub("from/device", "x", 1, 1))
			settle()
			for i := range uint16(100) {
				a.cl.Publish(command.Message{Topic: []byte("job"), QoS: 1})
				worker.MustSend(a.T, pub("from/worker", "x", 1, i+1), &mqtt.Puback{PacketID: expect[*mqtt.Publish](a.rig, worker).PacketID})
			}
		})
		if first != "from/worker" {
			t.Errorf("%s was first, want from/worker", first)
		}
	})
}

func TestDisconnectBehindALongWaitCancelsTheWill(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		watcher, c := a.dial(mqtt.V311), a.nodes[0].DialPipe(mqtt.V311, 1<<20)
		watcher.Connect(a.T, &mqtt.Connect{ClientID: "watcher", CleanStart: true})
		watcher.Subscribe(a.T, 0, "will")
		c.Connect(a.T, &mqtt.Connect{ClientID: "c", CleanStart: true, Will: &mqtt.Will{Topic: "will"}})
		end := a.overload(admission.Publish)
		a.burst(c, *pub("t", string(make([]byte, 3000)), 1, 0), 200)
		c.MustSend(a.T, &mqtt.Disconnect{})
		c.Close()
		time.Sleep(time.Second)
		next := a.control.Enqueue(admission.Publish, "another tenant", admission.Demand{Cost: 1 << 15})
		end() // the client gets one turn, whose first PUBACK fails
		ticket, _ := next.Wait(context.Background())
		time.Sleep(time.Minute)
		a.control.Release(&ticket)
		watcher.ExpectNothing(a.T, time.Minute)
	})
}

func TestOnlyRetainedQoS0WaitsForAdmission(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		c := a.open(mqtt.V311, "busy")
		send := func(retain bool) int {
			before := a.cl.Published()
			a.burst(c, mqtt.Publish{Topic: []byte("t"), Payload: []byte("x"), Retain: retain}, 2000)
			return a.cl.Published() - before
		}
		end := a.overload(admission.Publish)
		if plain, retained := send(false), send(true); plain != 2000 || retained != 0 {
			t.Errorf("%d plain and %d retained publishes were started, want 2000 and 0", plain, retained)
		}
		end()
		time.Sleep(time.Millisecond) // the read-ahead has only just started, and finishes its read
		if settle(); a.cl.Published() != 4000 {
			t.Errorf("%d publishes after the overload, want 4000", a.cl.Published())
		}
	})
}

func TestLastRetainedQoS0DoesNotWaitForATakeover(t *testing.T) {
	for _, tc := range []struct {
		sent, want int
		disconnect bool
	}{{3, 3, true}, {3, 3, false}, {40, 0, true}} {
		runAdmitting(t, func(a *admitting) {
			defer a.overload(admission.Publish)()
			c := a.open(mqtt.V311, "device")
			time.Sleep(2 * time.Second)
			a.burst(c, mqtt.Publish{Topic: []byte("t"), Payload: []byte("x"), Retain: true}, uint16(tc.sent))
			before := a.cl.Published()
			if tc.disconnect {
				c.MustSend(a.T, &mqtt.Disconnect{})
			} else {
				c.Close()
			}
			if settle(); before != 0 || a.cl.Published() != tc.want {
				t.Errorf("%+v: %d publishes were started before the client left, and %d after", tc, before, a.cl.Published())
			}
		})
	}
}

func TestFinishedWorkLeavesItsWindow(t *testing.T) {
	runAdmitting(t, func(a *admitting) {
		for i := range 600 { // more than any window holds
			c := a.open(mqtt.V311, sprint(i))
			c.Subscribe(a.T, 1, "u")
			c.MustSend(a.T, pub("t", "x", 1, 1), &mqtt.Pingreq{})
			c.Until(a.T, func(p mqtt.Packet) bool { return p.Type() == mqtt.TypePuback })
		}
	})
}
