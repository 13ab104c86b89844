package session_test

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// hastyConn takes up to room bytes from each TryWrite. Its Write waits while stalled is open.
type hastyConn struct {
	net.Conn
	room  int
	taken atomic.Int64

	mu      sync.Mutex
	stalled chan struct{} // nil: Write does not wait
}

func (c *hastyConn) TryWrite(p []byte) int {
	if c.room == 0 {
		return 0
	}
	n, _ := c.Conn.Write(p[:min(len(p), c.room)])
	c.taken.Add(int64(n))
	return n
}

func (c *hastyConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	stalled := c.stalled
	c.mu.Unlock()
	if stalled != nil {
		<-stalled
	}
	return c.Conn.Write(p)
}

// hastyClient returns a connected client whose broker has nothing left to write.
func hastyClient(t *testing.T, room int) (*sessiontest.Client, *hastyConn) {
	near, far := sessiontest.Pipe(64 << 10)
	nc := &hastyConn{Conn: far, room: room}
	cl, c := sessiontest.New(), sessiontest.NewClient(near, mqtt.V5)
	t.Cleanup(func() { c.Close(); cl.Close() })
	cl.AddNode(session.DefaultConfig(), zap.NewNop(), nil).Server.Serve(nc, session.Meta{})
	c.Connect(t, &mqtt.Connect{Version: mqtt.V5, ClientID: "hasty", CleanStart: true})
	synctest.Wait()
	return c, nc
}

func TestTheWriterSendsWhatIsLeftOfAPingresp(t *testing.T) {
	for room := range 3 {
		t.Run(fmt.Sprint(room), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, nc := hastyClient(t, room)
				for range 2 {
					c.MustSend(t, &mqtt.Pingreq{})
					sessiontest.Expect[*mqtt.Pingresp](t, c)
					synctest.Wait()
				}
				c.Subscribe(t, 0, "a") // no byte too many is in front of its answer
				if got := nc.taken.Load(); got != int64(2*room) {
					t.Errorf("%d bytes were written at once, want %d", got, 2*room)
				}
			})
		})
	}
}

func TestAPingrespDoesNotOvertakeTheWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, nc := hastyClient(t, 2)
		stalled := make(chan struct{})
		nc.mu.Lock()
		nc.stalled = stalled
		nc.mu.Unlock()
		c.MustSend(t, &mqtt.Unsubscribe{PacketID: 1, Filters: []string{"a"}})
		synctest.Wait()
		c.MustSend(t, &mqtt.Pingreq{})
		synctest.Wait()
		close(stalled)
		sessiontest.Expect[*mqtt.Unsuback](t, c)
		sessiontest.Expect[*mqtt.Pingresp](t, c)
	})
}
