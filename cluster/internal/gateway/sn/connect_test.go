package sn

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestConnectChecksItsFields(t *testing.T) {
	run(t, func(w *world) {
		for _, tc := range []struct {
			connect mqttsn.Connect
			want    mqttsn.ReturnCode
		}{
			{mqttsn.Connect{ProtocolID: 1, ClientID: strings.Repeat("a", 100)}, mqttsn.Accepted},
			{mqttsn.Connect{ProtocolID: 1, CleanSession: true}, mqttsn.Accepted},
			{mqttsn.Connect{ProtocolID: 1}, mqttsn.NotSupported},
			{mqttsn.Connect{ProtocolID: 2, ClientID: "a"}, mqttsn.NotSupported},
			{mqttsn.Connect{ProtocolID: 1, ClientID: "a\x00b"}, mqttsn.NotSupported},
			{mqttsn.Connect{ProtocolID: 1, ClientID: strings.Repeat("a", 300)}, mqttsn.NotSupported},
			{mqttsn.Connect{ProtocolID: 1, Will: true, ClientID: strings.Repeat("a", 9000)}, mqttsn.NotSupported},
		} {
			w.dial().ask(&tc.connect, &mqttsn.Connack{Code: tc.want})
		}
		equal(w.tb, "entries", w.entries(), 2)
	})
}

func TestBadWillRefusesTheConnect(t *testing.T) {
	run(t, func(w *world) {
		refusal := &mqttsn.Connack{Code: mqttsn.NotSupported}
		for _, topic := range []string{"secret", "will/#"} {
			l := w.dial()
			l.ask(helloWithWill("a", 0), &mqttsn.WillTopicReq{})
			l.ask(&mqttsn.WillTopic{Topic: topic}, &mqttsn.WillMsgReq{})
			l.ask(&mqttsn.WillMsg{}, refusal)
		}
		l := w.dial()
		l.ask(helloWithWill("a", 0), &mqttsn.WillTopicReq{})
		l.ask(&mqttsn.WillMsg{}) // before its topic
		l.ask(&mqttsn.WillTopic{Topic: "will/a", QoS: mqttsn.QoSMinusOne}, refusal)
		equal(w.tb, "entries", w.entries(), 0)
	})
}

func TestRepeatedHandshakeIsNoTakeover(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 0)
		epoch := w.session("a").Epoch
		l.ask(&mqttsn.WillMsg{Data: []byte("gone")}, &mqttsn.Connack{})
		l.connectWithWill("a", 0)
		equal(w.tb, "epoch", w.session("a").Epoch, epoch)
		w.watched()

		l.ask(&mqttsn.Pingreq{}, &mqttsn.Pingresp{})
		l.connectWithWill("a", 0) // a restart
		if w.session("a").Epoch == epoch {
			w.tb.Fatal("a CONNECT after another packet did not begin a new connection")
		}
	})
}

func TestRestartWithAnotherWillReplacesIt(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 10)
		l.ask(&mqttsn.WillTopic{Topic: "will/other"}, &mqttsn.WillMsgReq{})
		w.watched("will/a=gone")
		l.ask(&mqttsn.WillMsg{Data: []byte("1")}, &mqttsn.Connack{})
		w.pass(16 * time.Second)
		w.watched("will/other=1")
	})
}

func TestTemporaryRefusalGetsSilence(t *testing.T) {
	run(t, func(w *world) {
		w.setUnavailable(true)
		plain, willing := w.dial(), w.dial()
		plain.ask(hello("a"))
		willing.ask(helloWithWill("b", 0), &mqttsn.WillTopicReq{})
		willing.ask(&mqttsn.WillTopic{Topic: "will/b"}, &mqttsn.WillMsgReq{})
		willing.ask(&mqttsn.WillMsg{})
		w.pass(retry)
		willing.ask(&mqttsn.WillMsg{})

		w.setUnavailable(false)
		plain.ask(hello("a"), &mqttsn.Connack{})
		willing.ask(&mqttsn.WillMsg{}, &mqttsn.Connack{})
	})
}

func TestEmptyWillTopicDeletesTheKeptWill(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 10)
		l.ask(&mqttsn.Disconnect{}, &mqttsn.Disconnect{})
		l.ask(helloWithWill("a", 10), &mqttsn.WillTopicReq{})
		w.hold()
		l.ask(&mqttsn.WillTopic{})
		w.release()
		l.expect(&mqttsn.Connack{})
		l.ask(&mqttsn.WillTopic{}, &mqttsn.Connack{})
		w.pass(time.Minute)
		equal(w.tb, "connected", w.session("a").Connected, false)
		w.watched()
	})
}

func TestEveryPacketCountsForTheKeepAlive(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 10)
		for range 5 {
			w.pass(9 * time.Second)
			l.register("up/a", 1)
		}
		l.ask(&mqttsn.Pingreq{ClientID: "a"}, &mqttsn.Pingresp{})
		w.watched()
		w.pass(16 * time.Second)
		w.watched("will/a=gone")
		l.expect() // a DISCONNECT could be taken for the confirmation of a sleep
		equal(w.tb, "entries", w.entries(), 0)
	})
}

func TestServerCloseSendsDisconnect(t *testing.T) {
	for name, end := range map[string]func(*world) error{
		"kick":     func(w *world) error { w.cl.Kick("a", w.session("a").Epoch, mqtt.AdministrativeAction); return nil },
		"takeover": func(w *world) error { w.connect("a"); return nil },
		"drain":    func(w *world) error { return w.node.Server.Drain(context.Background(), 100) },
		"stop":     func(w *world) error { return w.node.Server.Stop(context.Background()) },
		"close":    func(w *world) error { w.g.Close(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				l := w.connect("a")
				if err := end(w); err != nil {
					w.tb.Fatal(err)
				}
				synctest.Wait()
				l.expect(&mqttsn.Disconnect{})
				l.ask(&mqttsn.Disconnect{}) // the device's echo
			})
		})
	}
}

func TestDrainAcknowledgesPublishesInFlight(t *testing.T) {
	run(t, func(w *world) {
		l := w.connect("a")
		w.hold()
		l.ask(as(mqttsn.TopicPredefined, message(7, 1, 1, "x")))
		drained := make(chan error)
		go func() { drained <- w.node.Server.Drain(context.Background(), 100) }()
		w.pass(300 * time.Millisecond)
		l.expect()
		w.release()
		l.expect(&mqttsn.Puback{TopicID: 7, MsgID: 1}, &mqttsn.Disconnect{})
		equal(w.tb, "result of the drain", <-drained, nil)
		l.ask(hello("a"))
	})
}

func TestPausedListenerServesOnlyConnectedDevices(t *testing.T) {
	run(t, func(w *world) {
		active, sleeper := w.connect("a"), w.connect("b")
		sleeper.sleep(60)
		w.port.SetShut(true)
		active.ask(&mqttsn.Pingreq{}, &mqttsn.Pingresp{})
		sleeper.ask(&mqttsn.Pingreq{ClientID: "b"})
		w.dial().ask(helloWithWill("c", 0))
		w.dialDTLS().ask(hello("d"))
		w.dial().ask(&mqttsn.SearchGW{})
		w.dial().ask(as(mqttsn.TopicPredefined, message(7, mqttsn.QoSMinusOne, 0, "x")))
		w.wantDatagramDrops(dropPaused, 5)
		w.watched()
	}, withSN(transport.SNConfig{QoSMinusOne: true}))
}

func TestConnectionLimitCountsDevices(t *testing.T) {
	run(t, func(w *world) {
		a, b := w.connect("a"), w.dial()
		b.ask(hello("b"))
		a.sleep(60)
		b.ask(helloWithWill("b", 0), &mqttsn.WillTopicReq{})
		a.ask(&mqttsn.Pingreq{ClientID: "a"})
		w.pass(minPatience + time.Second) // b never sends its will
		equal(w.tb, "entries", w.entries(), 0)
		a.ask(&mqttsn.Pingreq{ClientID: "a"}, &mqttsn.Pingresp{})
	}, withAdmission(transport.AdmissionConfig{MaxConnections: 1}))
}

func TestUnfinishedHandshakesAreBounded(t *testing.T) {
	run(t, func(w *world) {
		for range 200 {
			w.dial().send(helloWithWill("forged", 0))
			w.pass(50 * time.Millisecond)
		}
		if n := w.entries(); n > 8 {
			w.tb.Fatalf("%d entries for 8 pending places", n)
		}
		w.pass(2 * time.Second)
		w.dial().connectWithWill("a", 0)
	}, withAdmission(transport.AdmissionConfig{PendingMax: 8}))
}

// provenUser logs a client in as the user that its transport has proven.
type provenUser struct{}

func (provenUser) Authenticate(_ context.Context, c *session.Credentials) (session.Principal, error) {
	if !c.Proven.NamesUser() {
		return session.Principal{}, session.ErrBadCredentials
	}
	return session.Principal{Username: c.Proven.Name}, nil
}

func TestUserComesFromTheListenerOrTheHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(port *transport.ClientConfig, server *session.Config) {
			port.User, server.Authenticator = "meters", provenUser{}
		})
		defer w.close()
		w.connect("a")
		secure := w.dialDTLS()
		secure.identity.Proven = session.ProvenName("pump")
		secure.ask(hello("b"), &mqttsn.Connack{})
		for id, want := range map[string]string{"a": "meters sn sn 10.0.0.1:1", "b": "pump sn dtls 10.0.0.1:2"} {
			c, _ := w.node.Server.Client(command.SessionKey{ClientID: id})
			equal(t, "client "+id, strings.Join([]string{c.Username, c.Listener, c.Transport, c.Peer}, " "), want)
		}
	})
}

func TestDTLSAssociationCarriesTheConnection(t *testing.T) {
	run(t, func(w *world) {
		l := w.dialDTLS().connectWithWill("a", 0)
		var moved string
		p := w.g.devices[peerKey{link: l.key}].conn.pipe
		p.OnMove(func(to net.Addr) { moved = to.String() })
		l.locked(func() { l.remote = netip.MustParseAddrPort("10.9.9.9:9") })
		l.ask(&mqttsn.Pingreq{}, &mqttsn.Pingresp{})
		equal(w.tb, "new address", moved, "10.9.9.9:9")
		equal(w.tb, "holds", l.holds, 1)

		w.g.Closed(l)
		synctest.Wait()
		w.watched("will/a=gone")
		equal(w.tb, "holds", l.holds, 0)
		equal(w.tb, "entries", w.entries(), 0)
	})
}
