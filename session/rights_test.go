package session_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// fewer are rights without the topics that begin with a prefix, and without one client.
type fewer struct {
	prefix, barred string
	anyFilter      bool
}

func (f fewer) Bar(id *session.Identity) session.Bar {
	if id.ClientID == f.barred {
		return session.BarUser
	}
	return session.NoBar
}

func (f fewer) AnyFilter(*session.Identity) bool { return f.anyFilter }

func (f fewer) MaySubscribe(id *session.Identity, filter string, _ byte) bool {
	return f.Bar(id) == session.NoBar && (f.prefix == "" || !strings.HasPrefix(filter, f.prefix))
}

func (f fewer) MayReceive(id *session.Identity, topic []byte) bool {
	return f.MaySubscribe(id, string(topic), 0)
}

func (f fewer) MayPublish(id *session.Identity, topic []byte, _ byte, _ bool) bool {
	return f.MayReceive(id, topic)
}

func (r *rig) arrive(topic string, retain bool) {
	r.cl.Publish(command.Message{Topic: []byte(topic), Payload: []byte("x"), QoS: 1, Retain: retain})
	settle()
}

func TestFiltersEndWithTheirRight_I30(t *testing.T) {
	for anyFilter, want := range map[bool][]string{false: {"ok"}, true: {"no/#", "ok"}} {
		run(t, func(r *rig) {
			c, _ := r.durable(mqtt.V5, "c")
			c.Subscribe(r.T, 1, "no/#", "$share/g/no/s", "ok")
			r.nodes[0].Server.Enforce(fewer{prefix: "no", anyFilter: anyFilter})
			r.nodes[0].Server.Review()
			settle()
			if s, _ := r.cl.Session("c"); !slices.Equal(slices.Sorted(slices.Values(s.Filters)), want) {
				r.Errorf("filters %v, want %v", s.Filters, want)
			}
			r.arrive("no/1", false)
			r.arrive("ok", false)
			c.ExpectPublish(r.T, "ok", "x")
		})
	}
}

// onlyQoS1 also denies subscriptions with another QoS.
type onlyQoS1 struct{ revoked }

func (a onlyQoS1) MaySubscribe(id *session.Identity, filter string, qos byte) bool {
	return qos == 1 && a.revoked.MaySubscribe(id, filter, qos)
}

func TestReviewAsksTheConfiguredAuthorizerAgain_I30(t *testing.T) {
	var on atomic.Bool
	runCfg(t, func(c *session.Config) { c.Authorizer = onlyQoS1{revoked{on: &on}} }, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "secret", "$share/g/secret", "open")
		on.Store(true)
		r.nodes[0].Server.Review()
		settle()
		r.wantFilters("c", "open")
	})
}

// Messages wait behind a full window in an inbox, in a queue, or in a page of retained ones.
func TestWaitingMessagesAreWithheld_I30(t *testing.T) {
	for _, expiry := range []uint32{0, 60} {
		for _, retained := range []bool{false, true} {
			run(t, func(r *rig) {
				c := r.dial(mqtt.V5)
				c.Connect(r.T, &mqtt.Connect{ClientID: "c", ReceiveMaximum: 1, HasSessionExpiry: true, SessionExpiry: expiry})
				if !retained {
					c.Subscribe(r.T, 1, "#")
				}
				for _, topic := range []string{"a", "no", "z"} {
					r.arrive(topic, retained)
				}
				if retained {
					c.Subscribe(r.T, 1, "#")
				}
				first := c.ExpectPublish(r.T, "a", "x")
				settle()
				r.nodes[0].Server.Enforce(fewer{prefix: "no"})
				c.MustSend(r.T, &mqtt.Puback{PacketID: first.PacketID})
				c.ExpectPublish(r.T, "z", "x")
			})
		}
	}
}

func TestBarredClientKeepsItsInboxAndLosesItsWill_I30(t *testing.T) {
	run(t, func(r *rig) {
		witness, c := r.open(mqtt.V5, "w"), r.dial(mqtt.V5)
		witness.Subscribe(r.T, 0, "will")
		c.Connect(r.T, &mqtt.Connect{ClientID: "c", HasSessionExpiry: true, SessionExpiry: 60, Will: &mqtt.Will{Topic: "will"}})
		c.Subscribe(r.T, 1, "t")
		r.nodes[0].Server.Enforce(fewer{barred: "c"})
		r.arrive("t", false) // before the review
		c.ExpectDisconnect(r.T, mqtt.NotAuthorized)
		witness.ExpectNothing(r.T, time.Second)
		r.nodes[0].Server.Enforce(fewer{})
		c, _ = r.durable(mqtt.V5, "c")
		c.ExpectPublish(r.T, "t", "x")
	})
}

// lagging is a node that learns by catching up.
type lagging struct {
	revision atomic.Uint64
	learn    func() error
}

func (l *lagging) Revision() uint64                                   { return l.revision.Load() }
func (l *lagging) CatchUp(context.Context) error                      { return l.learn() }
func (*lagging) ExplainDenial(*session.Identity, bool, []byte) string { return "" }

func TestALaggingNodeRefusesNobody(t *testing.T) {
	source := &lagging{learn: func() error { return errors.New("no leader") }}
	runCfg(t, func(c *session.Config) { c.RightsSource = source }, func(r *rig) {
		server, connect := r.nodes[0].Server, &mqtt.Connect{Version: mqtt.V5, ClientID: "c"}
		server.Enforce(fewer{barred: "c"})
		c := r.dial(mqtt.V5)
		c.MustSend(r.T, connect)
		c.ExpectClosed(r.T)

		source.learn = func() error { return nil }
		c = r.dial(mqtt.V5)
		c.MustSend(r.T, connect)
		if ack := expect[*mqtt.Connack](r, c); ack.Code != mqtt.NotAuthorized {
			r.Errorf("a node that is up to date answers %v", ack.Code)
		}

		source.learn = func() error { server.Enforce(fewer{}); source.revision.Add(1); return nil }
		r.open(mqtt.V5, "c")
	})
}

func TestALaggingNodeEndsNoSubscription(t *testing.T) {
	source := new(lagging)
	runCfg(t, func(c *session.Config) { c.RightsSource = source }, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 1, "new")
		c.MustSend(r.T, &mqtt.Disconnect{})
		settle()
		r.arrive("new", false)
		r.nodes[0].Server.Enforce(fewer{prefix: "new"})
		source.learn = func() error { r.nodes[0].Server.Enforce(fewer{}); return nil }
		c, _ = r.durable(mqtt.V5, "c")
		c.ExpectPublish(r.T, "new", "x")
	})
}

// MQTT 3.1 acknowledges what the rules deny. A disabled user must keep its message for later.
func TestBarredClientGetsNoAcknowledgement(t *testing.T) {
	run(t, func(r *rig) {
		c := r.open(mqtt.V31, "c")
		r.nodes[0].Server.Enforce(fewer{barred: "c"})
		c.MustSend(r.T, &mqtt.Publish{Topic: []byte("t"), QoS: 1, PacketID: 1})
		c.ExpectClosed(r.T)
	})
}

// scoped are rights that allow publishing only on the listener internal, and deny one shared subscription by its name.
type scoped struct{ fewer }

func (scoped) Listeners(*session.Identity) []string { return []string{"other", "internal"} }

func (scoped) DeniesShare(_ *session.Identity, filter string) bool {
	return filter == "$share/billing/a"
}

func (scoped) MayPublish(id *session.Identity, _ []byte, _ byte, _ bool) bool {
	return id.Listener == "internal"
}

func TestOnlyAWillWithoutAListenerMayUseAnyListener(t *testing.T) {
	run(t, func(r *rig) {
		s := r.nodes[0].Server
		s.Enforce(scoped{})
		for id, want := range map[*session.Identity]bool{
			{ClientID: "will", Absent: true}: true, {ClientID: "will", Absent: true, Listener: "other"}: false, {ClientID: "connected"}: false,
		} {
			if got := s.MayPublish(id, []byte("a"), 0, false); got != want {
				r.Errorf("%s on %q: got %t, want %t", id.ClientID, id.Listener, got, want)
			}
		}
	})
}

func TestADeniedMemberGetsNothingBeforeItsReview(t *testing.T) {
	run(t, func(r *rig) {
		c, _ := r.durable(mqtt.V5, "c")
		c.Subscribe(r.T, 0, "$share/billing/a", "$share/own/a")
		s := r.nodes[0].Server
		s.Enforce(scoped{})
		for _, name := range []string{"billing", "own"} {
			s.DeliverShare("", name, "a", &command.Message{Topic: []byte("a"), Payload: []byte(name)})
		}
		c.ExpectPublish(r.T, "a", "own")
	})
}
