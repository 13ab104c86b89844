package service

import (
	"context"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestProbeFailsOnlyForWhatCannotWork(t *testing.T) {
	refusing := func(code mqtt.ReasonCode) string {
		return connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
			if p, ok := p.(*mqtt.Subscribe); ok {
				return []mqtt.Packet{&mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{code}}}
			}
			return nil
		}}).URL
	}
	site := func(url string) string { return "from: {mqtt: {url: '" + url + "', topics: [a]}}" }
	open, denying := connecttest.StartBroker(t, connecttest.Script{}).URL, refusing(mqtt.NotAuthorized)
	for _, c := range []struct{ cluster, keys, want string }{
		{denying, "from: a", "refused: source"},
		{denying, site(open), "ok.*warning: the first bad message"},
		{refusing(mqtt.QuotaExceeded), "from: a", "ok.*warning: the source is at a limit"},
		{open, site(denying), "ok.*warning.*unless its ACL"},
		{open, site(refusing(mqtt.TopicFilterInvalid)), "refused: source"},
		{open, "from: a, dead_dir: c.yaml", "ok.*warning.*dead_dir"},
	} {
		connector := connecttest.Load(t, c.cluster, "{%s, sessions: 1, to: none}", c.keys)
		to, err := newTarget(connector)
		if err != nil {
			t.Fatal(err)
		}
		connecttest.Probe(t, func(ctx context.Context) error { return Probe(ctx, connector, to) }, c.want)
	}
}
