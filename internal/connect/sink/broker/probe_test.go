package broker

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestProbeAvoidsTheClientID(t *testing.T) {
	site := connecttest.StartBroker(t, connecttest.Script{})
	s := bridge(t, site.URL, "client_id: fixed")
	connecttest.Probe(t, s.Probe, "ok.*the client ID.*permission to publish")
	if ids := site.ClientIDs(); slices.Contains(ids, "fixed") || len(site.Published()) > 0 {
		t.Errorf("logins %s, %d publishes", ids, len(site.Published()))
	}
}

func TestProbeSparesTheTopicsOfAnotherBroker(t *testing.T) {
	other := connecttest.StartBroker(t, connecttest.Script{})
	connecttest.Probe(t, New(connecttest.Load(t, other.URL, "{from: a, to: cluster}")).Probe, "ok.*not Flotilla")
	if all := other.Published(); len(all) != 1 || all[0].Topic == "a" {
		t.Errorf("published %v", all)
	}
}

func TestProbeSparesTheTopicsOfAnotherBrokerWithAnACL(t *testing.T) {
	other := connecttest.StartBroker(t, connecttest.Pubacks(map[string]mqtt.ReasonCode{"\xff": mqtt.NotAuthorized}))
	connecttest.Probe(t, New(connecttest.Load(t, other.URL, "{from: a, to: cluster}")).Probe, "ok.*not Flotilla")
	if all := other.Published(); len(all) != 1 || all[0].Topic == "a" {
		t.Errorf("published %v", all)
	}
}

func TestProbeOfAHubThatAdmitsOneClientID(t *testing.T) {
	for _, reply := range []mqtt.Packet{&mqtt.Connack{Code: mqtt.NotAuthorized}, nil} {
		hub := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
			if p, ok := p.(*mqtt.Connect); ok && p.ClientID != "fixed" {
				return []mqtt.Packet{reply}
			}
			return nil
		}})
		connecttest.Probe(t, bridge(t, hub.URL, "client_id: fixed").Probe, "ok")
		connecttest.Probe(t, bridge(t, hub.URL, "").Probe, "(refused|retry)")
		connecttest.Probe(t, bridge(t, hub.URL, "client_id: wrong").Probe, "(refused|retry)")
	}
}
