package harness

import (
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
)

const (
	// Ports below the kernel's ephemeral range (32768 and up on Linux): no outgoing connection can take the
	// port of a node that is down, so a node always comes back on its own ports.
	firstPort = 18000
	lastPort  = 32000
	// blockSize is how many ports a test process reserves at a time.
	blockSize = 50
)

// portSource hands out ports that nobody listens on. It reserves them in blocks, by listening on the first
// port of each block until the process exits, so test processes that run side by side never get the same port.
type portSource struct {
	mu     sync.Mutex
	next   int                  // guarded by mu
	blocks map[int]net.Listener // guarded by mu, by first port
}

// newPortSource starts at a block that depends on the process id.
func newPortSource() *portSource {
	block := os.Getpid() * 97 % ((lastPort - firstPort) / blockSize)
	return &portSource{next: firstPort + block*blockSize, blocks: map[int]net.Listener{}}
}

// FreePort returns a loopback port that nobody listens on, and that no outgoing connection takes.
func FreePort() (int, error) { return ports.free() }

// Port is free for a test.
func (p *portSource) Port(tb testing.TB) int {
	tb.Helper()
	port, err := p.free()
	if err != nil {
		tb.Fatal(err)
	}
	return port
}

func (p *portSource) free() (int, error) {
	for range lastPort - firstPort {
		if port, ours := p.advance(); ours && unused(port) {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port from %d to %d", firstPort, lastPort)
}

// unused reports whether a listener can take the port. No process may start meanwhile, because it would keep
// the listener open until it executes its program.
func unused(port int) bool {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	return err == nil && l.Close() == nil
}

// advance returns the next port, and whether this process may hand it out.
func (p *portSource) advance() (port int, ours bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	port = p.next
	p.next++
	if p.next >= lastPort {
		p.next = firstPort
	}
	first := port - port%blockSize
	if port != first {
		return port, p.blocks[first] != nil
	}
	if p.blocks[first] == nil {
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", first)); err == nil {
			p.blocks[first] = l
		}
	}
	return port, false
}
