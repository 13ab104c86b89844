package link

import (
	"maps"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func at(brokers ...*connecttest.Broker) *config.Broker {
	keys := &config.Broker{URL: brokers[0].URL}
	for _, b := range brokers {
		keys.URLs = append(keys.URLs, b.URL)
	}
	return keys
}

func replying(t *testing.T, connack mqtt.Connack) *connecttest.Broker {
	return connecttest.StartBroker(t, connecttest.Script{Connack: connack})
}

func publishes(payloads ...string) (batch []*mqtt.Publish) {
	for _, payload := range payloads {
		batch = append(batch, &mqtt.Publish{QoS: 1, Topic: []byte("a"), Payload: []byte(payload)})
	}
	return batch
}

func TestPubackClasses(t *testing.T) {
	for code, want := range map[mqtt.ReasonCode]string{
		mqtt.Success: "stored", mqtt.NoMatchingSubscribers: "stored", mqtt.NotAuthorized: "refused",
		mqtt.TopicNameInvalid: "dead", mqtt.PayloadFormatInvalid: "dead", mqtt.PacketTooLarge: "dead",
		mqtt.QuotaExceeded: "retry", mqtt.UnspecifiedError: "retry",
	} {
		if got := connecttest.Class(Failure(publishes("")[0], code)); got != want {
			t.Errorf("%s: %s, want %s", code, got, want)
		}
	}
}

func TestConnackClasses(t *testing.T) {
	for code, want := range map[mqtt.ReasonCode]string{
		mqtt.Success: "stored", mqtt.NotAuthorized: "refused", mqtt.TopicNameInvalid: "refused",
		mqtt.ServerBusy: "retry", mqtt.ServerUnavailable: "retry", mqtt.QuotaExceeded: "retry",
	} {
		err := Probe(t.Context(), at(replying(t, mqtt.Connack{Code: code})), "g")
		if got := connecttest.Class(err); got != want {
			t.Errorf("%s: %s, want %s: %v", code, got, want, err)
		}
	}
}

func TestDialTriesEachNode(t *testing.T) {
	busy, up := replying(t, mqtt.Connack{Code: mqtt.ServerBusy}), replying(t, mqtt.Connack{})
	for range 10 { // the order is random
		if err := Probe(t.Context(), at(busy, busy, up), "g"); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSubscribeNeedsTheRequestedQoS(t *testing.T) {
	for code, want := range map[mqtt.ReasonCode]string{
		1: "stored", 0: "refused", mqtt.NotAuthorized: "refused",
	} {
		b := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
			if p, ok := p.(*mqtt.Subscribe); ok {
				return []mqtt.Packet{&mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{code}}}
			}
			return nil
		}})
		c, err := Dial(t.Context(), at(b), mqttc.Options{ClientID: "c"})
		if err != nil {
			t.Fatal(err)
		}
		_, err = Subscribe(t.Context(), c, mqtt.SubscribeFilter{Filter: "a", QoS: 1})
		if got := connecttest.Class(err); got != want {
			t.Errorf("%s: %s, want %s: %v", code, got, want, err)
		}
		Leave(c, mqtt.Success)
	}
}

func TestPublisherKeepsToTheMaximumPacketSize(t *testing.T) {
	b := replying(t, mqtt.Connack{MaximumPacketSize: 100, ReceiveMaximum: 1})
	p := NewPublisher(at(b), "g")
	defer p.Close()
	got := map[int]mqtt.ReasonCode{}
	batch := publishes("1", strings.Repeat("x", 100), "3")
	err := p.Publish(t.Context(), batch, func(i int, code mqtt.ReasonCode) { got[i] = code })
	want := map[int]mqtt.ReasonCode{0: mqtt.Success, 1: mqtt.PacketTooLarge, 2: mqtt.Success}
	if err != nil || !maps.Equal(got, want) || len(b.Published()) != 2 {
		t.Errorf("replies %v, %d sent: %v", got, len(b.Published()), err)
	}
}

func TestPublisherReconnectsAfterADisconnect(t *testing.T) {
	codes := map[string]mqtt.ReasonCode{"dead": mqtt.MalformedPacket, "retry": mqtt.ServerBusy}
	b := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
		if p, ok := p.(*mqtt.Publish); ok && codes[string(p.Payload)].Failed() {
			return []mqtt.Packet{&mqtt.Disconnect{Code: codes[string(p.Payload)]}}
		}
		return nil
	}})
	p := NewPublisher(at(b), "g")
	defer p.Close()
	for _, want := range []string{"dead", "retry", "stored", "stored"} {
		err := p.Publish(t.Context(), publishes(want), func(int, mqtt.ReasonCode) {})
		if got := connecttest.Class(err); got != want {
			t.Errorf("%s, want %s: %v", got, want, err)
		}
	}
	if ids := b.ClientIDs(); len(ids) != 3 {
		t.Errorf("connections: %s", ids)
	}
}
