package quicport

import (
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

func withWill(keepAlive uint16) *mqtt.Connect {
	return &mqtt.Connect{ClientID: "car", KeepAlive: keepAlive, Will: &mqtt.Will{Topic: "will", Payload: []byte("gone")}}
}

func TestAClientThatPublishesAndNeverPingsStaysConnected(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		watcher := r.local("watcher")
		watcher.Subscribe(t, 0, "#")
		d := r.connect(withWill(10))
		for i := range 100 {
			time.Sleep(9 * time.Second)
			d.MustSend(t, publish("speed", strconv.Itoa(i), 0, 0))
			watcher.ExpectPublish(t, "speed", strconv.Itoa(i))
		}
	})
}

func TestTheKeepAliveEndsAnIdleClientAndTheQUICIdleTimeoutDoesNot(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.connect(withWill(600))
		time.Sleep(890 * time.Second)
		if s, _ := r.cluster.Session("car"); !s.Connected {
			t.Fatal("the client was disconnected before its keep alive expired")
		}
		time.Sleep(20 * time.Second)
		if s, _ := r.cluster.Session("car"); s.Connected {
			t.Error("the client is connected after one and a half times its keep alive")
		}
	})
}

func TestTheWillOfAVanishedClientIsPublishedAtTheIdleTimeout(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		watcher := r.local("watcher")
		watcher.Subscribe(t, 0, "will")
		r.connect(withWill(0))
		r.hub.Isolate("device")
		time.Sleep(time.Minute)
		watcher.ExpectPublish(t, "will", "gone")
	})
}

func TestAClientWhoseAddressChangesLosesNothingAndDoesNotReconnect(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car"})
		d.Subscribe(t, 1, "echo")
		before, _ := r.cluster.Session("car")
		r.socket("cellular")
		lossy := transporttest.DatagramFaults{Drop: 0.05, Duplicate: 0.1, Reorder: 0.1}
		r.hub.SetDatagramFaults("cellular", "broker", lossy)
		const batch = 10
		sent, acked, received := 0, 0, 0
		var last net.Addr
		for round := range 6 {
			for range batch {
				sent++
				d.MustSend(t, publish("echo", strconv.Itoa(sent), 1, uint16(sent)))
			}
			time.Sleep(oneWay + oneWay/2) // the answers are on their way to the old address
			switch round {
			case 1:
				last = d.socket.Rebind()
			case 3:
				last = d.socket.MoveTo("cellular")
			}
			d.MustSend(t, publish("nobody", "a client must send for the server to learn its address", 0, 0))
			for acked < sent || received < sent {
				switch p := d.MustRecv(t).(type) {
				case *mqtt.Puback:
					acked++
				case *mqtt.Publish:
					if received++; string(p.Payload) != strconv.Itoa(received) || p.Dup {
						t.Fatalf("message %d is %q, DUP %v", received, p.Payload, p.Dup)
					}
					d.MustSend(t, &mqtt.Puback{PacketID: p.PacketID})
				}
			}
		}
		ping(t, d.Client)
		if after, _ := r.cluster.Session("car"); after.Epoch != before.Epoch || !after.Connected || len(r.accepted()) != 1 {
			t.Errorf("the session was %+v and is %+v, after %d connections", before, after, len(r.accepted()))
		}
		if info, _ := r.node.Server.Client(command.SessionKey{ClientID: "car"}); info.Peer != last.String() {
			t.Errorf("the client is listed at %s, want %s", info.Peer, last)
		}
	})
}

func TestTheServersLastPacketSurvivesItsLoss(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car"})
		time.Sleep(time.Second)
		r.hub.Cut("broker", "device")
		r.node.Server.CloseAll(mqtt.AdministrativeAction)
		time.Sleep(300 * time.Millisecond) // the session has closed the connection by now
		r.hub.Heal("broker", "device")
		d.ExpectDisconnect(t, mqtt.AdministrativeAction)
		if closed, ok := errors.AsType[*quic.ApplicationError](d.closedBy()); !ok || closed.ErrorCode != codeNormal {
			t.Errorf("the connection ended with %v", d.closedBy())
		}
	})
}

func TestADisconnectDirectlyBeforeConnectionCloseSuppressesTheWill(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		watcher := r.local("watcher")
		watcher.Subscribe(t, 0, "#")
		for range 20 {
			d := r.connect(withWill(0))
			time.Sleep(time.Second)
			d.MustSend(t, publish("last", "words", 0, 0), &mqtt.Disconnect{})
			d.Close()
			synctest.Wait() // all three datagrams arrive in the same instant
			check(t, d.qc.CloseWithError(0, ""))
			watcher.ExpectPublish(t, "last", "words")
			watcher.ExpectNothing(t, 5*time.Second)
		}
	})
}

func TestARestartedNodeResetsItsFormerClients(t *testing.T) {
	simulate(t, func(r *rig) { r.cfg.QUIC.ResetKey = &[32]byte{1} }, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car"})
		time.Sleep(10 * time.Second) // no acknowledgement is due any more
		r.hub.Cut("broker", "device")
		r.close()
		r.open()
		r.hub.Heal("broker", "device")
		d.MustSend(t, &mqtt.Pingreq{})
		if _, ok := errors.AsType[*quic.StatelessResetError](d.closedBy()); !ok {
			t.Errorf("the connection ended with %v", d.closedBy())
		}
	})
}

func TestASlowLinkOutlastsTheWriteTimeoutAndAClientThatStopsReadingDoesNot(t *testing.T) {
	simulate(t, func(r *rig) { r.session.WriteTimeout = 2 * time.Second }, func(t *testing.T, r *rig) {
		endpoint, broker := r.endpoint()
		small := &quic.Config{InitialStreamReceiveWindow: 2 << 10, MaxStreamReceiveWindow: 2 << 10}
		d := &device{tb: t, qc: must(endpoint.Dial(t.Context(), broker, r.ca.clientTLS(), small))}
		d.Client = d.open()
		d.Connect(t, &mqtt.Connect{ClientID: "car"})
		d.Subscribe(t, 0, "map")
		large := publish("map", strings.Repeat("m", 40<<10), 0, 0)
		server := r.local("server")
		server.MustSend(t, large)
		for left := len(encode(large)); left > 0; left -= 1 << 10 {
			time.Sleep(time.Second / 2)
			_, err := io.ReadFull(d.NC, make([]byte, min(left, 1<<10)))
			check(t, err)
		}
		ping(t, d.Client)
		server.MustSend(t, large)
		time.Sleep(10 * time.Second)
		if s, _ := r.cluster.Session("car"); s.Connected {
			t.Error("a client that does not read is still connected")
		}
	})
}

func TestClosingThePortTellsItsClients(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car"})
		r.close()
		if err := d.closedBy(); !strings.Contains(err.Error(), errPortEnded.Error()) {
			t.Errorf("the connection ended with %v", err)
		}
		if _, err := r.port.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept returned %v", err)
		}
	})
}

func TestADialedConnectionKeepsTheLastPacketsOfBothSides(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		dial := func() (*sessiontest.Client, *ClientConn) {
			socket, broker := r.socket("device")
			conn := must(DialPacket(t.Context(), socket, broker, r.ca.clientTLS()))
			c := sessiontest.NewClient(conn, mqtt.V5)
			c.Connect(t, &mqtt.Connect{ClientID: "car"})
			return c, conn
		}
		watcher := r.local("watcher")
		watcher.Subscribe(t, 0, "last")
		first, firstConn := dial()
		second, secondConn := dial()
		time.Sleep(5 * closeWait)
		first.ExpectDisconnect(t, mqtt.SessionTakenOver)
		first.Close()
		<-firstConn.Done()

		second.MustSend(t, publish("last", "words", 0, 0))
		second.Close()
		watcher.ExpectPublish(t, "last", "words")
		<-secondConn.Done()
	})
}

func TestCloseAfterResetSendsNoFIN(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		d := r.connect(&mqtt.Connect{ClientID: "car"})
		time.Sleep(time.Second)
		c := r.accepted()[0]
		c.Reset()
		if c.qc.Context().Err() == nil {
			t.Error("the connection is still open, so Close can end its streams normally")
		}
		check(t, c.Close())
		if closed, ok := errors.AsType[*quic.ApplicationError](d.closedBy()); !ok || closed.ErrorCode != codeAborted {
			t.Errorf("the connection ended with %v", d.closedBy())
		}
	})
}
