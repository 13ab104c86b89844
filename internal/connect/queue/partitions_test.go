package queue

import (
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestPartitionsNeedABrokerThatConfirmsThem(t *testing.T) {
	for _, confirms := range []bool{true, false} {
		b := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
			sub, ok := p.(*mqtt.Subscribe)
			if !ok {
				return nil
			}
			ack := connecttest.Granted(sub)
			ack.UserProps = slices.DeleteFunc(slices.Clone(sub.UserProps), func(p mqtt.UserProperty) bool {
				return p.Key == propPartitions && !confirms
			})
			return []mqtt.Packet{ack}
		}})
		s := New(connecttest.Load(t, b.URL, "{from: a, partitions: 8, to: none}"), 0, nil, zap.NewNop())
		if err := s.agree(t.Context()); (err == nil) != confirms || err != nil && !strings.Contains(err.Error(), "8 partitions") {
			t.Errorf("confirmed %v: %v", confirms, err)
		}
	}
}
