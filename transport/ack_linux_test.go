package transport

import (
	"io"
	"net"
	"testing"
	"time"
)

// The client writes twice for each reply, as a worker does. Linux delays an acknowledgement by at least 40 ms.
func TestAckNowReleasesTheNextSmallWrite(t *testing.T) {
	p := openClients(t, nil)
	client := dialRaw(t, nil, p.Addr())
	if err := client.(interface{ SetNoDelay(bool) error }).SetNoDelay(false); err != nil {
		t.Fatal(err)
	}
	mustWrite(t, client, "\x10")
	c := mustAccept(t, p)
	read := func(from net.Conn) {
		if _, err := io.ReadFull(from, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	read(c)
	const rounds = 40
	slow := 0
	for range rounds {
		mustWrite(t, c, "j")
		read(client)
		began := time.Now()
		mustWrite(t, client, "p")
		mustWrite(t, client, "a")
		read(c)
		c.AckNow()
		if read(c); time.Since(began) > 30*time.Millisecond {
			slow++
		}
	}
	if slow > rounds/2 {
		t.Errorf("%d of %d second writes have waited", slow, rounds)
	}
}
