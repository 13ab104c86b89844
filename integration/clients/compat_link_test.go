package clients

import (
	"bytes"
	"net"
	"strconv"
	"sync"
	"testing"
)

// compatLink is the load balancer of one client. It can stop each direction at a known packet, so that the same
// messages are in flight in every run.
type compatLink struct {
	port string

	mu           sync.Mutex
	target       string
	open         chan struct{} // new connections wait until it is closed
	client, node net.Conn      // the latest connection
	holding      bool          // the client's bytes go to held instead of the node
	held         []byte
	muted        bool // the node's bytes are discarded
}

func newCompatLink(t *testing.T, target string) *compatLink {
	listener, port := listenOnLoopback(t)
	l := &compatLink{port: port, open: make(chan struct{})}
	l.restore(target)
	var all sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); l.cut(); all.Wait() })
	all.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			all.Go(func() { l.serve(t, client) })
		}
	})
	return l
}

func listenOnLoopback(t *testing.T) (_ *net.TCPListener, port string) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l, strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}

func (l *compatLink) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *compatLink) serve(t *testing.T, client net.Conn) {
	defer client.Close()
	var open chan struct{}
	l.locked(func() { open = l.open })
	select {
	case <-open:
	case <-t.Context().Done():
		return
	}
	var target string
	l.locked(func() { target = l.target })
	node, err := new(net.Dialer).DialContext(t.Context(), "tcp", target)
	if err != nil {
		return
	}
	l.locked(func() { l.client, l.node, l.holding, l.muted = client, node, false, false })
	var both sync.WaitGroup
	both.Go(func() { l.forward(client, node, func([]byte) bool { return !l.muted }) })
	l.forward(node, client, func(b []byte) bool {
		if l.holding {
			l.held = append(l.held, b...)
		}
		return !l.holding
	})
	both.Wait()
}

// forward copies the bytes that the filter accepts. It calls the filter with the lock held.
func (l *compatLink) forward(to, from net.Conn, filter func([]byte) bool) {
	defer to.Close()
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		var accepted bool
		l.locked(func() { accepted = filter(buf[:n]) })
		if err == nil && accepted {
			_, err = to.Write(buf[:n])
		}
		if err != nil {
			return
		}
	}
}

// cut closes the connection. New ones wait for restore, which keeps the clients' reconnect delays from growing.
func (l *compatLink) cut() {
	var client net.Conn
	l.locked(func() { client, l.open = l.client, make(chan struct{}) })
	if client != nil {
		_ = client.Close()
	}
}

func (l *compatLink) restore(target string) {
	var open chan struct{}
	l.locked(func() { open, l.target = l.open, target })
	close(open)
}

// hold keeps what the client sends from now on, and sends its next connection to another node.
func (l *compatLink) hold(next string) { l.locked(func() { l.holding, l.target = true, next }) }

func (l *compatLink) heldBytes() (b []byte) {
	l.locked(func() { b = bytes.Clone(l.held) })
	return b
}

// release sends a prefix of the held bytes to the node, and discards everything that the node sends from now on.
func (l *compatLink) release(prefix []byte) error {
	var node net.Conn
	l.locked(func() { node, l.muted = l.node, true })
	_, err := node.Write(prefix)
	return err
}
