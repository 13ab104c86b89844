package session_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// reloadedACL denies every delivery once denies is set.
type reloadedACL struct {
	session.AllowAll
	denies atomic.Bool
}

func (a *reloadedACL) MayReceive(*session.Identity, []byte) bool { return !a.denies.Load() }

func TestReloadedACLAppliesToWaitingMessages(t *testing.T) {
	for name, tc := range map[string]struct {
		expiry   uint32
		retained bool
	}{"session queue": {expiry: 100}, "local queue": {}, "retained": {retained: true}} {
		t.Run(name, func(t *testing.T) {
			var acl reloadedACL
			runCfg(t, func(c *session.Config) { c.Authorizer = &acl }, func(r *rig) {
				s := r.dial(mqtt.V5)
				s.Connect(t, &mqtt.Connect{ClientID: "s", ReceiveMaximum: 1, HasSessionExpiry: true, SessionExpiry: tc.expiry})
				if !tc.retained {
					s.Subscribe(t, 1, "t/+")
				}
				for _, topic := range []string{"t/1", "t/2", "t/3"} {
					r.cl.Publish(command.Message{Topic: []byte(topic), Payload: []byte("x"), QoS: 1, Retain: tc.retained})
				}
				if tc.retained {
					s.Subscribe(t, 1, "t/+")
				}
				first := expect[*mqtt.Publish](r, s)
				settle()
				acl.denies.Store(true)
				s.MustSend(t, &mqtt.Puback{PacketID: first.PacketID})
				s.ExpectNothing(t, time.Second)
			})
		})
	}
}

func TestLongTopicIsCountedOnce(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		for qos := range byte(3) {
			synctest.Test(t, func(t *testing.T) {
				reg := prometheus.NewRegistry()
				r := &rig{T: t, cl: sessiontest.New(), reg: reg}
				r.node(func(c *session.Config) { c.MaxTopicLevels, c.ResponsePrefix = 3, "" })
				defer r.stop()
				r.open(v, "p").MustSend(t, pub("a/b/c/d", "x", qos, uint16(qos)))
				settle()
				if n := labelled(t, reg, "flotilla_publish_refused_total")["topic_invalid"]; n != 1 {
					t.Errorf("version %v, QoS %d: counted %v times", v, qos, n)
				}
			})
		}
	}
}

// A message with the alias of a refused topic must not go to the topic that the alias had before.
func TestRefusedTopicReplacesItsAlias(t *testing.T) {
	runCfg(t, func(c *session.Config) { c.MaxTopicBytes, c.ResponsePrefix = 8, "" }, func(r *rig) {
		c := r.open(mqtt.V5, "p")
		for i, topic := range []string{"short", "much/too/long", ""} {
			p := pub(topic, "x", 1, uint16(i+1))
			p.TopicAlias = 1
			c.MustSend(t, p)
			if code := expect[*mqtt.Puback](r, c).Code; (code == mqtt.TopicNameInvalid) != (i > 0) {
				t.Errorf("topic %q: PUBACK %s", topic, code)
			}
		}
	})
}
