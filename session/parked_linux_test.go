//go:build amd64 || arm64

package session_test

import (
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// parkingConn is a real socket that reports each time its reader is parked.
type parkingConn struct {
	*socket.Conn
	poller socket.Poller
	parked chan struct{}
}

func (c *parkingConn) AllowParking() { c.poller.Adopt(c.Conn) }

func (c *parkingConn) Park(resume func()) {
	socket.Park(c.Conn, resume)
	c.parked <- struct{}{}
}

// quietClient returns a connected client, and a channel that tells when its reader is parked.
func quietClient(t *testing.T, keepAlive uint16) (*session.Server, *sessiontest.Client, chan struct{}) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialled, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := l.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	nc := &parkingConn{Conn: socket.Of(accepted), parked: make(chan struct{}, 1000)}
	nc.poller.Period = 10 * time.Millisecond
	cl, c := sessiontest.New(), sessiontest.NewClient(dialled, mqtt.V5)
	server := cl.AddNode(session.DefaultConfig(), zap.NewNop(), nil).Server
	t.Cleanup(func() { c.Close(); cl.Close(); nc.poller.Close() })
	server.Serve(nc, session.Meta{})
	c.Connect(t, &mqtt.Connect{Version: mqtt.V5, ClientID: "quiet", CleanStart: true, KeepAlive: keepAlive})
	return server, c, nc.parked
}

func TestAParkedReaderGoesOnWithinAPacket(t *testing.T) {
	server, c, parked := quietClient(t, 0)
	<-parked
	_ = c.SendRaw([]byte{0xC0})
	<-parked
	_ = c.SendRaw([]byte{0})
	sessiontest.Expect[*mqtt.Pingresp](t, c)
	<-parked
	if err := server.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.ExpectClosed(t)
}

func TestKeepAliveEndsAParkedClient(t *testing.T) {
	_, c, _ := quietClient(t, 1)
	for {
		if _, err := c.RecvWithin(20 * time.Second); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatal(err)
		}
	}
}
