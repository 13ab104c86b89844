//go:build amd64 || arm64

package socket

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// parked returns a connection whose reader has been parked, and its peer.
func parked(t *testing.T, p *Poller) (c, peer *Conn, resumed chan struct{}) {
	t.Cleanup(p.Close)
	c, peer = pair(t)
	p.Adopt(c)
	if _, err := c.Read(make([]byte, 1)); err != ErrQuiet {
		t.Fatal(err)
	}
	resumed = make(chan struct{})
	Park(c, func() { close(resumed) })
	return c, peer, resumed
}

func TestWhatWakesAParkedReader(t *testing.T) {
	for name, tt := range map[string]struct {
		do   func(c, peer *Conn)
		want error
	}{
		"a byte":  {func(_, peer *Conn) { _, _ = peer.Write([]byte{1}) }, nil},
		"the end": {func(_, peer *Conn) { _ = peer.Close() }, io.EOF},
		"a reset": {func(_, peer *Conn) { _, _ = peer.SetLinger(0), peer.Close() }, syscall.ECONNRESET},
		"Close":   {func(c, _ *Conn) { _ = c.Close() }, net.ErrClosed},
		"a deadline": {
			func(c, _ *Conn) { _ = c.SetDeadline(time.Now().Add(30 * time.Millisecond)) }, os.ErrDeadlineExceeded,
		},
		"the poller's end": {func(c, peer *Conn) { c.park.poller.Close(); _ = peer.Close() }, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			p := &Poller{Period: 5 * time.Millisecond}
			c, peer, resumed := parked(t, p)
			select {
			case <-resumed:
				t.Fatal("it was not parked")
			case <-time.After(10 * time.Millisecond):
			}
			tt.do(c, peer)
			<-resumed
			_, err := c.Read(make([]byte, 1))
			for err == ErrQuiet && tt.want == io.EOF {
				_, err = c.Read(make([]byte, 1))
			}
			if !errors.Is(err, tt.want) {
				t.Errorf("read: %v, want %v", err, tt.want)
			}
			if _ = c.Close(); len(p.conns) > 0 {
				t.Error("the poller keeps a closed connection")
			}
		})
	}
}

func TestTryWriteNeverWaitsAndCountsExactly(t *testing.T) {
	c, peer := pair(t)
	_ = c.SetWriteDeadline(time.Unix(1, 0)) // that of an earlier write has passed
	chunk, sent := make([]byte, 50_001), 0
	for n := TryWrite(c, chunk); n > 0; n = TryWrite(c, chunk) {
		sent += n
	}
	_ = c.Close()
	if got, err := io.Copy(io.Discard, peer); err != nil || sent == 0 || got != int64(sent) {
		t.Errorf("%d bytes of %d have arrived: %v", got, sent, err)
	}
	if n := TryWrite(c, chunk); n > 0 {
		t.Errorf("a closed connection has taken %d bytes", n)
	}
}

// Bytes come at random moments around the end of a period. A lost wake-up leaves one without its echo.
func TestParkingMissesNoByte(t *testing.T) {
	p := &Poller{Period: time.Millisecond}
	defer p.Close()
	var wg sync.WaitGroup
	var parks atomic.Int64
	for range 150 { // more than the poller takes at once
		c, peer := pair(t)
		p.Adopt(c)
		var echo func()
		echo = func() {
			if _, err := io.CopyBuffer(struct{ io.Writer }{c}, struct{ io.Reader }{c}, []byte{0}); err == ErrQuiet {
				parks.Add(1)
				Park(c, echo)
			}
		}
		go echo()
		wg.Go(func() {
			_ = peer.SetDeadline(time.Now().Add(30 * time.Second))
			for i, b := byte(0), []byte{0}; i < 50; i++ {
				<-time.After(rand.N(8 * time.Millisecond))
				_, _ = peer.Write([]byte{i})
				if _, err := peer.Read(b); err != nil || b[0] != i {
					t.Errorf("echo of %d: %d, %v", i, b[0], err)
					return
				}
			}
		})
	}
	if wg.Wait(); parks.Load() == 0 {
		t.Error("nobody was parked")
	}
}
