package broker

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// bridge returns the sink of a connector from the cluster hub to the broker site.
func bridge(t *testing.T, url, keys string) *Sink {
	s := New(connecttest.Load(t, "", "{from: a, to: {mqtt: {url: %q, name: site, %s}}}", url, keys))
	t.Cleanup(s.Close)
	return s
}

func TestPubackClasses(t *testing.T) {
	site := connecttest.StartBroker(t, connecttest.Pubacks(map[string]mqtt.ReasonCode{
		"unheard": mqtt.NoMatchingSubscribers, "format": mqtt.PayloadFormatInvalid,
		"quota": mqtt.QuotaExceeded, "denied": mqtt.NotAuthorized,
	}))
	for _, c := range [][3]string{
		{"", "ok unheard format quota ok", "stored stored dead retry stored"},
		{"", "denied ok", "dead stored"},
		{"topic: fixed", "denied ok", "refused stored"},
	} {
		if got, err := connecttest.Store(t, bridge(t, site.URL, c[0]), strings.Fields(c[1])...); got != c[2] {
			t.Errorf("{%s} %s: %s, want %s: %v", c[0], c[1], got, c[2], err)
		}
	}
}

func TestBridgedMessageKeepsItsIDAndNeverReturns(t *testing.T) {
	site := connecttest.StartBroker(t, connecttest.Script{})
	s, sent := bridge(t, site.URL, ""), connecttest.Message("1")
	if _, err := connecttest.Store(t, s, "1"); err != nil {
		t.Fatal(err)
	}
	got := site.Published()[0]
	const way = "[{flotilla-via hub} {flotilla-via site}]"
	if got.ID != sent.ID || got.Topic != sent.Topic || fmt.Sprint(got.Props.UserProperties) != way {
		t.Errorf("the site has %+v", got)
	}
	if s.Passed(sent) || !s.Passed(got) {
		t.Errorf("passed: %t before and %t after the bridge", s.Passed(sent), s.Passed(got))
	}
}

func TestRepublishedMessageGetsADerivedID(t *testing.T) {
	hub := connecttest.StartBroker(t, connecttest.Script{})
	s := New(connecttest.Load(t, hub.URL, "{from: a, to: {cluster: {topic: b}}}"))
	defer s.Close()
	if _, err := connecttest.Store(t, s, "1"); err != nil {
		t.Fatal(err)
	}
	if got, want := hub.Published()[0].ID, message.DerivedID(connecttest.Message("1").ID, "c"); got != want {
		t.Errorf("id %s, want %s", got, want)
	}
}

func TestRenderRejectsWhatABrokerWouldDisconnectFor(t *testing.T) {
	s := bridge(t, "site.invalid", "topic: =payload, max_bytes: 300")
	for topic, want := range map[string]string{
		"a/#": "topic", "a\tb": "character", "a\uffff": "character", strings.Repeat("x", 200): "max_bytes",
	} {
		_, err := s.Render(rule.NewInput(connecttest.Message(topic), rule.FormatText))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", topic, err, want)
		}
	}
}

func TestDelayNeedsASessionThatLastsLongEnough(t *testing.T) {
	hub := connecttest.StartBroker(t, connecttest.Script{
		Connack: mqtt.Connack{HasSessionExpiry: true, SessionExpiry: 60},
	})
	for delay, want := range map[string]string{"60s": "stored", "61s": "refused"} {
		s := New(connecttest.Load(t, hub.URL, "{from: a, to: {cluster: {topic: b, delay: %s}}}", delay))
		if got, err := connecttest.Store(t, s, "1"); got != want {
			t.Errorf("%s: %s, want %s: %v", delay, got, want, err)
		}
	}
}

func TestBrokerLimitsAreRespected(t *testing.T) {
	for name, c := range map[string]struct {
		connack    mqtt.Connack
		keys, want string
	}{
		"Maximum QoS 0":      {mqtt.Connack{HasMaximumQoS: true}, "", "refused"},
		"Retain Available 0": {mqtt.Connack{RetainUnavailable: true}, "retain: true", "refused"},
		"a retained message": {mqtt.Connack{RetainUnavailable: true}, "", "dead"},
	} {
		site := connecttest.StartBroker(t, connecttest.Script{Connack: c.connack})
		s := bridge(t, site.URL, c.keys)
		if err := s.Probe(t.Context()); sink.IsRefusal(err) != (c.want == "refused") {
			t.Errorf("%s: the probe gives %v", name, err)
		}
		batch := connecttest.Records(t, s, "1")
		batch[0].Data.(*publication).packet.Retain = true
		err := cmp.Or(s.Store(t.Context(), batch), batch[0].Rejected)
		if connecttest.Class(err) != c.want || len(site.Published()) > 0 {
			t.Errorf("%s: %d published: %v", name, len(site.Published()), err)
		}
	}
}

func TestControlCharacterIsRejectedOnlyIfTheBrokerKeepsClosing(t *testing.T) {
	for _, c := range []struct {
		note   string
		closes int32
		want   string
	}{{"a\nb", 0, "stored"}, {"a\nb", 2, "stored"}, {"a\nb", 9, "dead"}, {"ab", 9, "retry"}} {
		var seen atomic.Int32
		site := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
			if p.Type() == mqtt.TypePublish && seen.Add(1) <= c.closes {
				return []mqtt.Packet{nil}
			}
			return nil
		}})
		s, m := bridge(t, site.URL, ""), connecttest.Message("1")
		m.Add("note", c.note)
		data, err := s.Render(rule.NewInput(m, rule.FormatJSON))
		if err != nil {
			t.Fatal(err)
		}
		r := &sink.Record{Data: data}
		if err = s.Store(t.Context(), []*sink.Record{r}); r.Settled() {
			err = r.Rejected
		}
		if got := connecttest.Class(err); got != c.want {
			t.Errorf("%+v: %s: %v", c, got, err)
		}
	}
}

func TestClosedConnectionIsAnOutageOnlyAtTheCluster(t *testing.T) {
	closing := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
		if p.Type() == mqtt.TypePublish {
			return []mqtt.Packet{nil}
		}
		return nil
	}})
	cluster := New(connecttest.Load(t, closing.URL, "{from: a, to: {cluster: {topic: b}}}"))
	defer cluster.Close()
	for s, want := range map[*Sink]bool{cluster: true, bridge(t, closing.URL, ""): false} {
		if _, err := connecttest.Store(t, s, "1"); err == nil || sink.IsOutage(err) != want {
			t.Errorf("%s: %#v", s.broker.Name, err)
		}
	}
}
