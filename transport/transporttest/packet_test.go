package transporttest

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func sockets(t *testing.T, h *Hub) (a, b *PacketConn) {
	t.Helper()
	open := func(host string) *PacketConn {
		c, err := h.Node(host).ListenPacket(":7")
		if err != nil {
			t.Fatal(err)
		}
		return c.(*PacketConn)
	}
	return open("a"), open("b")
}

// sendCounted sends n datagrams, each with its number as the only byte.
func sendCounted(t *testing.T, from *PacketConn, to net.Addr, n int) {
	t.Helper()
	for i := range n {
		if _, err := from.WriteTo([]byte{byte(i)}, to); err != nil {
			t.Fatal(err)
		}
	}
}

// collect returns the first bytes of the datagrams that arrive within d, and the source of the last.
func collect(t *testing.T, c *PacketConn, d time.Duration) (got []byte, source net.Addr) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(d))
	for {
		var b [1]byte
		_, from, err := c.ReadFrom(b[:])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return got, source
		} else if err != nil {
			t.Fatal(err)
		}
		got, source = append(got, b[0]), from
	}
}

func TestDatagramFaults(t *testing.T) {
	const n = 200
	for name, c := range map[string]struct {
		fault       func(*Hub)
		least, most int
		sorted      bool
	}{
		"none":      {func(*Hub) {}, n, n, true},
		"drop":      {func(h *Hub) { h.SetDatagramFaults("a", "b", DatagramFaults{Drop: 0.5}) }, 70, 130, true},
		"duplicate": {func(h *Hub) { h.SetDatagramFaults("a", "b", DatagramFaults{Duplicate: 0.5}) }, 270, 330, true},
		"reorder":   {func(h *Hub) { h.SetDatagramFaults("a", "b", DatagramFaults{Reorder: 0.5}) }, n, n, false},
		"filter":    {func(h *Hub) { h.FilterDatagrams("a", "b", func(p []byte) int { return int(p[0] % 4) }) }, 300, 300, true},
		"cut":       {func(h *Hub) { h.Cut("a", "b") }, 0, 0, true},
		"too late":  {func(h *Hub) { h.SetDelay("a", "b", 2*time.Second, 0) }, 0, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := NewHub()
			a, b := sockets(t, h)
			h.SetDelay("a", "b", 50*time.Millisecond, 0)
			c.fault(h)
			sendCounted(t, a, b.LocalAddr(), n)
			h.HealAll()
			if got, _ := collect(t, b, time.Second); len(got) < c.least || len(got) > c.most || slices.IsSorted(got) != c.sorted {
				t.Errorf("%s: %d arrive: %v", name, len(got), got)
			}
		})
	}
}

func TestSocketChangesItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHub()
		a, b := sockets(t, h)
		to, err := h.Node("a").ResolveUDP("b:7")
		if err != nil {
			t.Fatal(err)
		}
		old := a.LocalAddr()
		for _, move := range []func() *net.UDPAddr{a.Rebind, func() *net.UDPAddr { return a.MoveTo("192.0.2.9") }} {
			now := move()
			sendCounted(t, a, to, 1)
			_, source := collect(t, b, time.Second)
			sendCounted(t, b, old, 5)
			sendCounted(t, b, source, 1)
			if got, _ := collect(t, a, time.Second); source.String() != now.String() || len(got) != 1 {
				t.Errorf("after a move from %v to %v: source %v, %d answers", old, now, source, len(got))
			}
			old = now
		}
		if ip := old.(*net.UDPAddr).IP.String(); ip != "192.0.2.9" {
			t.Errorf("the socket has moved to %s", ip)
		}
	})
}

func TestKillClosesSockets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHub()
		_, b := sockets(t, h)
		dead := h.Node("b")
		time.AfterFunc(time.Second, func() { h.Kill("b") })
		if _, _, err := b.ReadFrom(nil); !errors.Is(err, net.ErrClosed) {
			t.Errorf("read: %v", err)
		}
		if _, err := dead.ListenPacket(":7"); !errors.Is(err, ErrDead) {
			t.Errorf("the dead process listens: %v", err)
		}
		if _, err := h.Node("b").ListenPacket(":7"); err != nil {
			t.Errorf("the next process cannot listen: %v", err)
		}
	})
}
