package queue

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestRuleWithUsernameNeedsABrokerThatGivesIt(t *testing.T) {
	for _, c := range []struct {
		granted, where string
		refused, named bool
	}{
		{propIdentify, "username != nil", true, false},
		{propIdentify, "client != nil", false, false},
		{propIdentify + " " + propIdentifyUser, "username != nil", false, true},
		{propIdentify + " " + propIdentifyUser, "client != nil", false, false},
	} {
		b := connecttest.StartBroker(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
			sub, ok := p.(*mqtt.Subscribe)
			if !ok {
				return nil
			}
			ack := connecttest.Granted(sub)
			for _, asked := range sub.UserProps {
				if asked.Key == propStrategy || strings.Contains(c.granted, asked.Key) {
					ack.UserProps = append(ack.UserProps, asked)
				}
			}
			return []mqtt.Packet{ack}
		}})
		s := New(connecttest.Load(t, b.URL, "{from: a, where: %q, to: none}", c.where), 0, nil, zap.NewNop())
		err := s.agree(t.Context())
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "it must be Flotilla") || s.terms.username != c.named {
			t.Errorf("%+v: terms %+v, %v", c, s.terms, err)
		}
	}
}

// A message that was in flight before the connector asked for names still has the publisher's property.
func TestOnlyTheNameBehindTheClientCounts(t *testing.T) {
	own := mqtt.UserProperty{Key: message.PropUsername, Value: "own"}
	client := mqtt.UserProperty{Key: message.PropClient, Value: "dev"}
	for want, sent := range map[string][]mqtt.UserProperty{
		"": {own, client}, "alice": {own, client, {Key: message.PropUsername, Value: "alice"}},
	} {
		all := mqtt.MessageProps{UserProperties: sent}
		props, err := all.Append(nil)
		m := message.FromPublish(&mqtt.Publish{Props: props}, time.Now())
		if err != nil || m.Username != want || m.Client != "dev" || len(m.Props.UserProperties) != 1 {
			t.Errorf("%+v, %v; want %q", m, err, want)
		}
	}
}
