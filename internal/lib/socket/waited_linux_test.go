package socket_test

import (
	"net"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
)

// Neither the age nor the close depends on reading the input, so they hold below TLS and WebSocket too.
func TestWaitedIncludesTheListenBacklog(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	must(err)
	time.Sleep(100 * time.Millisecond)
	_, err = client.Write(make([]byte, 16<<10))
	must(err)
	conn, err := l.Accept()
	must(err)
	defer conn.Close()
	age, closed := socket.Waited(conn)
	if age < 80*time.Millisecond || age > time.Minute || closed {
		t.Errorf("age %v, closed %v", age, closed)
	}
	must(client.Close())
	testkit.Eventually(t, time.Minute, "the close to be reported", func() error {
		_, closed = socket.Waited(conn)
		return testkit.True(closed)
	})
}
