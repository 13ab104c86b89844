package sim

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestLateConnectWhoseCloseIsLost_I9(t *testing.T) {
	inRelayScene(t, func(s *relayScene) {
		old, err := s.w.Hub.Node("old-network").Dial(s.t.Context(), s.gateway.id+":1883")
		if err != nil {
			s.t.Fatal(err)
		}
		defer old.Close()
		time.Sleep(time.Second)
		s.send(s.dial(s.other, "device", 0), 1, "new", 1, true)
		s.expect(s.sub, "new")
		packets, err := mqtt.Append(nil, mqtt.V311, &mqtt.Connect{ClientID: "device", CleanStart: true})
		if err != nil {
			s.t.Fatal(err)
		}
		p := &mqtt.Publish{Topic: []byte(s.topic), Payload: []byte("old"), QoS: 1, PacketID: 1, Retain: true}
		if _, err := old.Write(mqtt.AppendPublish(packets, mqtt.V311, p)); err != nil {
			s.t.Fatal(err)
		}
		s.expect(s.sub)
	})
}
