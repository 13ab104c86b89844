package trace

import (
	"encoding/base64"
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const jwt = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJ4In0.SECRET-signature"

func TestTraceShowsEveryPacketOfAnOpenConnection(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		run(t, []string{"n1", "n2"}, func(r *rig) {
			c := r.dial("n2", "10.0.0.1", v)
			c.Connect(r, &mqtt.Connect{ClientID: "dev", CleanStart: true})
			other := r.connect("n2", "other")
			s := r.trace(view.TraceQuery{Client: "dev"}, "")
			written := c.NC.(*sessiontest.PipeConn).Written()
			c.Subscribe(r, 1, "down/#")
			c.MustSend(r, &mqtt.Publish{Topic: []byte("up"), QoS: 2, PacketID: 1})
			sessiontest.Expect[*mqtt.Pubrec](r, c)
			c.MustSend(r, &mqtt.Pubrel{PacketID: 1})
			sessiontest.Expect[*mqtt.Pubcomp](r, c)
			other.MustSend(r, &mqtt.Publish{Topic: []byte("down/0")})
			c.ExpectPublish(r, "down/0", "")
			other.MustSend(r, &mqtt.Publish{Topic: []byte("down/1"), QoS: 1, PacketID: 1})
			c.MustSend(r, &mqtt.Puback{PacketID: c.ExpectPublish(r, "down/1", "").PacketID})
			r.ping(c)
			c.MustSend(r, &mqtt.Disconnect{})
			records := r.expect(s, "n2 dev in SUBSCRIBE", "n2 dev out SUBACK", "n2 dev in PUBLISH up", "n2 dev out PUBREC",
				"n2 dev in PUBREL", "n2 dev out PUBCOMP", "n2 dev out PUBLISH down/0", "n2 dev out PUBLISH down/1",
				"n2 dev in PUBACK", "n2 dev in PINGREQ", "n2 dev out PINGRESP", "n2 dev in DISCONNECT", "n2 dev closed client")
			for _, rec := range records {
				if rec.Direction == "in" {
					written += int64(rec.Packet.Bytes)
				}
			}
			if sent := c.NC.(*sessiontest.PipeConn).Written(); written != sent {
				r.Errorf("the records add up to %d bytes, but the client has sent %d", written, sent)
			}
		})
	}
}

func TestTopicTraceResolvesAliasesAndFollowsAcknowledgements(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		sub := r.dial("n1", "10.0.0.1", mqtt.V5)
		sub.Connect(r, &mqtt.Connect{ClientID: "sub", CleanStart: true, TopicAliasMaximum: 4})
		pub := r.connect("n1", "pub")
		publish := func(topic string, alias uint16) {
			pub.MustSend(r, &mqtt.Publish{Topic: []byte(topic), TopicAlias: alias, QoS: 1, PacketID: 7})
			sessiontest.Expect[*mqtt.Puback](r, pub)
		}
		publish("a/b", 1) // the alias is older than the trace
		s := r.trace(view.TraceQuery{Topic: "a/+", Client: "pub"}, "")
		publish("", 1)
		publish("other", 0) // the same packet identifier
		r.expect(s, "n1 pub in PUBLISH a/b", "n1 pub out PUBACK")

		s = r.trace(view.TraceQuery{Topic: "a/+", Client: "sub"}, "")
		sub.Subscribe(r, 1, "other")
		sub.Subscribe(r, 1, "+/b")
		for _, topic := range []string{"a/b", "other", "a/b"} {
			publish(topic, 0)
			sub.MustSend(r, &mqtt.Puback{PacketID: sessiontest.Expect[*mqtt.Publish](r, sub).PacketID})
			r.ping(sub)
		}
		r.expect(s, "n1 sub in SUBSCRIBE", "n1 sub out SUBACK", "n1 sub out PUBLISH a/b", "n1 sub in PUBACK",
			"n1 sub out PUBLISH a/b", "n1 sub in PUBACK")
	})
}

func TestAddressTraceShowsRefusedAndMalformedConnects(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		s := r.trace(view.TraceQuery{Address: "10.0.7.0/24"}, "")
		r.connect("n1", "elsewhere")
		r.dial("n1", "::ffff:10.0.7.1", mqtt.V5).MustSend(r, &mqtt.Connect{
			ClientID: "dev", Username: "acme:ann", HasUsername: true, Password: []byte("wrong"), HasPassword: true,
		})
		records := r.expect(s, "n1 dev in CONNECT", "n1 dev out CONNACK", "n1 dev closed rejected")
		if p := records[1].Packet; *p.ReasonCode != byte(mqtt.BadUserNameOrPassword) || records[0].Tenant != "acme" {
			r.Errorf("records: %s", r.json(records))
		}
		long := strings.Repeat("x", 300) // refused before the connection has an identity
		r.dial("n1", "10.0.7.2", mqtt.V5).MustSend(r, &mqtt.Connect{ClientID: long})
		r.expect(s, "n1 "+long+" in CONNECT", "n1 "+long+" out CONNACK", "n1 "+long+" closed rejected")
		if err := r.dial("n1", "10.0.7.3", mqtt.V5).SendRaw([]byte("GET /?token=x HTTP/1.1\r\n")); err != nil {
			r.Fatal(err)
		}
		if got := r.expect(s, "n1 closed rejected")[0].Message; got != "first packet is not CONNECT" {
			r.Errorf("cause %q", got)
		}
	})
}

func TestTenantSeesOnlyItsOwnClients(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		acme := r.trace(view.TraceQuery{Address: "0.0.0.0/0"}, "acme.1")
		later := r.trace(view.TraceQuery{Address: "0.0.0.0/0"}, "acme.2")
		byDefault := r.trace(view.TraceQuery{Client: "dev"}, "")
		c := r.dial("n1", "10.0.0.1", mqtt.V5)
		c.MustSend(r, &mqtt.Connect{ClientID: "dev", AuthMethod: "M", AuthData: []byte("SECRET")})
		sessiontest.Expect[*mqtt.Auth](r, c)
		c.MustSend(r, &mqtt.Auth{Code: mqtt.ContinueAuthentication, AuthMethod: "M", AuthData: []byte("right")})
		sessiontest.Expect[*mqtt.Connack](r, c)
		r.connect("n1", "dev")
		records := r.expect(acme, "n1 dev in CONNECT", "n1 dev out AUTH", "n1 dev in AUTH", "n1 dev out CONNACK")
		if got := r.json(records); strings.Contains(got, "SECRET") || strings.Contains(got, "right") {
			r.Errorf("authentication data in %s", got)
		}
		r.expect(later)
		r.expect(byDefault, "n1 dev in CONNECT", "n1 dev out CONNACK")
	})
}

func TestTraceHidesSecrets(t *testing.T) {
	for _, payloadBytes := range []int{0, 100} {
		run(t, []string{"n1"}, func(r *rig) {
			s := r.trace(view.TraceQuery{Address: "10.0.0.1", PayloadBytes: payloadBytes}, "")
			secret := []mqtt.UserProperty{{Key: "k", Value: "SECRET"}}
			props, err := (&mqtt.MessageProps{Correlation: []byte("DATA"), UserProperties: []mqtt.UserProperty{
				{Key: "unit", Value: "DATA"}, {Key: "Authorization", Value: "SECRET"}, {Key: "j", Value: jwt},
			}}).Append(nil)
			if err != nil {
				r.Fatal(err)
			}
			for _, p := range []mqtt.Connect{
				{Username: "ann", Password: []byte("SECRET"), HasPassword: true},
				{Username: "SECRET"},
				{Username: "SECRET", HasPassword: true},
				{Username: "Bearer " + jwt, Password: []byte("right"), HasPassword: true},
				{Username: "ann?signature=SECRET", Password: []byte("right"), HasPassword: true},
				{Username: "ann", Password: []byte("right"), HasPassword: true, ClientID: jwt},
			} {
				p.HasUsername, p.UserProps, p.Will = true, secret, &mqtt.Will{Topic: "w", Payload: []byte("DATA")}
				r.dial("n1", "10.0.0.1", mqtt.V5).MustSend(r, &p)
			}
			c := r.connect("n1", "dev")
			c.MustSend(r, &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: "#"}}, UserProps: secret},
				&mqtt.Publish{Topic: []byte("t/" + jwt), Payload: []byte(`DATA {"t":"` + jwt + `"}`), Props: props})
			got := r.json(r.read(s))
			if strings.Contains(got, "SECRET") || strings.Contains(got, "right") || strings.Count(got, `"CONNECT"`) != 7 {
				r.Errorf("want seven CONNECTs and no secret: %s", got)
			}
			for _, data := range []string{`"payload":"DATA"`, `"payload":"DATA {`, "unit=DATA", "44415441"} {
				if shown := strings.Contains(got, data); shown != (payloadBytes > 0) {
					r.Errorf("with %d bytes of payloads, %s is shown: %v", payloadBytes, data, shown)
				}
			}
		})
	}
}

func TestOlderClientsGetNoPropertiesInTheirTrace(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		s := r.trace(view.TraceQuery{Client: "dev"}, "")
		c := r.dial("n1", "10.0.0.1", mqtt.V311)
		c.Connect(r, &mqtt.Connect{ClientID: "dev", CleanStart: true})
		c.MustSend(r, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{"a"}})
		records := r.expect(s, "n1 dev in CONNECT", "n1 dev out CONNACK", "n1 dev in UNSUBSCRIBE", "n1 dev out UNSUBACK")
		if got := r.json(records[1].Packet.Fields); got != `{"return_code":0,"session_present":false}` {
			r.Errorf("CONNACK has %s", got)
		}
		if got := records[3].Packet.Results; got != nil {
			r.Errorf("UNSUBACK has %q", got)
		}
	})
}

func TestPayloadIsCutSafely(t *testing.T) {
	binary := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	for _, c := range []struct {
		publish mqtt.Publish
		want    view.TraceMessage
	}{
		{mqtt.Publish{}, view.TraceMessage{}},
		{mqtt.Publish{Payload: []byte("abcd")}, view.TraceMessage{PayloadBytes: 4, Payload: "abcd"}},
		{mqtt.Publish{Payload: []byte("abc€")}, view.TraceMessage{PayloadBytes: 6, Payload: "abc", Truncated: true}},
		{mqtt.Publish{Payload: []byte("\xff\x00abc")}, view.TraceMessage{PayloadBytes: 5, PayloadBase64: binary("\xff\x00ab"), Truncated: true}},
		{mqtt.Publish{ContentSize: 1 << 20}, view.TraceMessage{PayloadBytes: 1 << 20, Truncated: true}},
	} {
		if got := decode(&session.TapEvent{Type: mqtt.TypePublish, Publish: c.publish}, 4).Packet.Message; *got != c.want {
			t.Errorf("%q: got %+v, want %+v", c.publish.Payload, *got, c.want)
		}
	}
}

func TestPacketThatIsNotSelectedAllocatesNothing(t *testing.T) {
	var tap session.PacketTap = captures{{sel: selector{Client: "other"}}, {sel: selector{Topic: "other/#"}}}
	topic := []byte("a/b")
	if n := testing.AllocsPerRun(100, func() {
		tap.Observe(session.TapEvent{ClientID: "dev", Type: mqtt.TypePublish, Publish: mqtt.Publish{Topic: topic}})
		tap.Observe(session.TapEvent{ClientID: "dev", Type: mqtt.TypePuback})
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestInvalidQueries(t *testing.T) {
	for _, q := range []view.TraceQuery{
		{}, {Topic: "a/#/b"}, {Topic: "$share/g/a"}, {Address: "host.example"}, {Address: "10.0.0.1/33"},
		{Client: "c", PayloadBytes: view.TraceMaxPayloadBytes + 1}, {Client: "c", Duration: 2 * view.TraceMaxDuration},
	} {
		if _, err := newSelector(&q); !errors.Is(err, view.ErrInvalid) {
			t.Errorf("%+v: %v", q, err)
		}
	}
}
