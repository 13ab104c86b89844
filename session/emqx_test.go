package session_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func (r *rig) wantFilters(id string, want ...string) {
	r.Helper()
	if s, _ := r.cl.Session(id); !slices.Equal(slices.Sorted(slices.Values(s.Filters)), want) {
		r.Errorf("filters of %s: %v, want %v", id, s.Filters, want)
	}
}

func TestQueueIsASharedSubscription(t *testing.T) {
	run(t, func(r *rig) {
		r.nodes[0].Server.Enforce(fewer{prefix: "no", anyFilter: true})
		a, _ := r.durable(mqtt.V311, "a")
		b := r.open(mqtt.V5, "b")
		a.Subscribe(r.T, 1, "$queue/t")
		b.Subscribe(r.T, 1, "$share/$queue/t")
		r.arrive("t", false)
		r.arrive("t", false)
		a.ExpectPublish(r.T, "t", "x")
		b.ExpectPublish(r.T, "t", "x")
		a.ExpectNothing(r.T, time.Second)

		b.MustSend(r.T, subscribeTo(1, "$queue/no"), subscribeTo(2, "$queue/"), subscribeTo(3, "$queue/$share/g/t"))
		for _, want := range []mqtt.ReasonCode{mqtt.NotAuthorized, mqtt.TopicFilterInvalid, mqtt.TopicFilterInvalid} {
			if ack := expect[*mqtt.Suback](r, b); ack.Codes[0] != want {
				r.Errorf("%+v, want %s", ack, want)
			}
		}
		a.MustSend(r.T, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{"$queue/t"}})
		expect[*mqtt.Unsuback](r, a)
		r.wantFilters("a")
	})
}

func TestStoredFiltersOfEMQXAreUpgradedOnResume(t *testing.T) {
	run(t, func(r *rig) {
		n := r.nodes[0]
		at, err := n.Connect(r.Context(), session.ConnectRequest{Key: command.SessionKey{ClientID: "old"}, ExpiryS: 3600})
		if err != nil {
			r.Fatal(err)
		}
		var subs []command.Subscription
		for _, f := range []string{"$queue/t", "$queue/no", "$queue/", "$exclusive/t", "plain"} {
			subs = append(subs, command.Subscription{Filter: f, QoS: 1, NoLocal: true, RetainHandling: 2})
		}
		if _, err := n.Subscribe(r.Context(), at.Ref, subs); err != nil {
			r.Fatal(err)
		}
		n.Disconnect(at.Ref, session.DisconnectInfo{Reason: command.DisconnectNormal})
		n.Server.Enforce(fewer{prefix: "no"})
		c, _ := r.durable(mqtt.V311, "old")
		r.wantFilters("old", "$share/$queue/t", "plain")
		r.arrive("t", false)
		c.ExpectPublish(r.T, "t", "x")
	})
}

func TestUnsupportedPrefixesAreRefused(t *testing.T) {
	for _, prefix := range []string{"$delayed/", "$exclusive/", "$queue/", "$stream/", "$oshare/"} {
		var log eventLog
		runCfg(t, log.tap, func(r *rig) {
			topic := prefix + "x/t"
			explains := func(what string, code, want mqtt.ReasonCode, reason string) {
				if code != want || !strings.Contains(reason, prefix) {
					r.Errorf("%s %s: %s, %q", what, topic, code, reason)
				}
			}
			c := r.open(mqtt.V5, "c")
			c.MustSend(r.T, pub(topic, "x", 1, 1), pub(topic, "x", 2, 2), subscribeTo(3, "$share/g/"+topic), pub(topic, "x", 0, 0))
			ack, rec, sub := expect[*mqtt.Puback](r, c), expect[*mqtt.Pubrec](r, c), expect[*mqtt.Suback](r, c)
			explains("QoS 1", ack.Code, mqtt.TopicNameInvalid, ack.ReasonString)
			explains("QoS 2", rec.Code, mqtt.TopicNameInvalid, rec.ReasonString)
			explains("filter", sub.Codes[0], mqtt.TopicFilterInvalid, sub.ReasonString)
			bye := expect[*mqtt.Disconnect](r, c)
			explains("QoS 0", bye.Code, mqtt.TopicNameInvalid, bye.ReasonString)

			for v, want := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V5: mqtt.TopicNameInvalid, mqtt.V311: mqtt.NotAuthorized} {
				c = r.dial(v)
				c.MustSend(r.T, &mqtt.Connect{Version: v, ClientID: "w", Will: &mqtt.Will{Topic: topic}})
				if got := expect[*mqtt.Connack](r, c).Code; got != want {
					r.Errorf("will of %s: %s", v, got)
				}
			}
			c = r.open(mqtt.V311, "c")
			c.MustSend(r.T, subscribeTo(1, "$SYS/brokers/+/clients/#"), pub(topic, "x", 1, 1))
			if got := expect[*mqtt.Suback](r, c).Codes[0]; !got.Failed() {
				r.Errorf("3.1.1: SUBACK %s", got)
			}
			c.ExpectClosed(r.T)
			c = r.open(mqtt.V31, "c")
			c.MustSend(r.T, subscribeTo(1, "$exclusive/t"))
			c.ExpectClosed(r.T)
			if logged := log.of("publish.refused"); r.cl.Published() != 0 || len(logged) != 4 {
				r.Errorf("%d were published; log: %v", r.cl.Published(), logged)
			}
		})
	}
}
