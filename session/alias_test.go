package session_test

import (
	"math"
	"sync/atomic"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestAliasKeepsItsTopicWithoutALengthLimit(t *testing.T) {
	for name, limit := range map[string]int{"zero": 0, "largest": math.MaxInt} {
		t.Run(name, func(t *testing.T) {
			run(t, func(r *rig) {
				sub, srv := r.open(mqtt.V5, "sub"), r.nodes[0].Server
				sub.Subscribe(r.T, 0, "#")
				lim := srv.Limits()
				lim.MaxTopicBytes = limit
				srv.SetLimits(lim)
				c := r.open(mqtt.V5, "pub")
				for _, topic := range []string{"a/b", ""} {
					c.MustSend(r.T, &mqtt.Publish{Topic: []byte(topic), TopicAlias: 1, Payload: []byte("x")})
					sub.ExpectPublish(r.T, "a/b", "x")
				}
			})
		})
	}
}

// panickingTap panics at the first PUBLISH, and remembers the ID of its client.
type panickingTap struct{ client atomic.Value }

func (p *panickingTap) Observe(e session.TapEvent) {
	if e.Type == mqtt.TypePublish && p.client.CompareAndSwap(nil, e.ClientID) {
		panic("the tap has failed")
	}
}

func TestPanicInAFanoutLeavesNoAliasForTheNextSubscriber(t *testing.T) {
	run(t, func(r *rig) {
		clients := map[string]*sessiontest.Client{"a": r.dial(mqtt.V5), "b": r.dial(mqtt.V5)}
		for id, c := range clients {
			c.Connect(r.T, &mqtt.Connect{ClientID: id, CleanStart: true, TopicAliasMaximum: 4})
			c.Subscribe(r.T, 0, "t")
		}
		m, tap := command.Message{Topic: []byte("t"), Payload: []byte("x")}, new(panickingTap)
		r.cl.Publish(m)
		settle()
		r.nodes[0].Server.SetTap(tap)
		r.cl.Publish(m)
		settle()
		delete(clients, tap.client.Load().(string))
		for _, c := range clients {
			if first, second := expect[*mqtt.Publish](r, c), expect[*mqtt.Publish](r, c); second.TopicAlias != first.TopicAlias {
				r.Errorf("got topic %q with alias %d, want alias %d", second.Topic, second.TopicAlias, first.TopicAlias)
			}
		}
	})
}
