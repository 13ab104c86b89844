package raftfsm

import (
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// tunnelPrefix turns a node ID into the address of its tunnel, so that raft pools tunnels and connections
// separately. No node ID contains it.
const tunnelPrefix = "\x00"

// groupStreams is the stream layer of one group: its own connections, and tunnels to the nodes that have a trunk but
// cannot be dialled, for example because a certificate has expired.
type groupStreams struct {
	*gatedLayer
	trunk    *trunkEnd // nil if the node has no trunk
	arrivals chan arrival
	done     chan struct{}
	once     sync.Once
}

type arrival struct {
	conn net.Conn
	err  error
}

func newGroupStreams(l *gatedLayer) *groupStreams {
	return &groupStreams{gatedLayer: l, arrivals: make(chan arrival), done: make(chan struct{})}
}

// listen passes the group's own connections to Accept until Close.
func (l *groupStreams) listen() {
	for {
		if l.deliver(l.gatedLayer.Accept()) != nil {
			return
		}
	}
}

// deliver makes Accept return c and err. It fails after Close, which closes all tracked connections.
func (l *groupStreams) deliver(c net.Conn, err error) error {
	select {
	case l.arrivals <- arrival{c, err}:
		return nil
	case <-l.done:
		return net.ErrClosed
	}
}

// Accept implements raft.StreamLayer.
func (l *groupStreams) Accept() (net.Conn, error) {
	select {
	case a := <-l.arrivals:
		return a.conn, a.err
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements raft.StreamLayer.
func (l *groupStreams) Close() error {
	l.once.Do(func() { close(l.done) })
	return l.gatedLayer.Close()
}

// Dial implements raft.StreamLayer. It records a failure on the trunk stream that was open before the dial, so a peer
// that has merely restarted is dialled again as usual.
func (l *groupStreams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	node, tunnel := strings.CutPrefix(string(address), tunnelPrefix)
	s := l.established(node)
	if !tunnel {
		c, err := l.gatedLayer.Dial(address, timeout)
		if s != nil && !l.isShut() {
			s.undialable.Store(isUnreachable(err))
		}
		return c, err
	}
	if s == nil {
		return nil, errNoTrunk
	}
	c, err := openTunnel(l.trunk, s)
	if err != nil {
		return nil, err
	}
	return l.track(c)
}

// isRefusal reports whether a dial has reached a node that does not want the connection.
func isRefusal(err error) bool {
	var refusal interface{ Refused() bool }
	return errors.As(err, &refusal) && refusal.Refused()
}

// isUnreachable reports whether a dial has failed for a reason that a tunnel avoids. That includes a refusal by
// another node that answers at the peer's address.
func isUnreachable(err error) bool {
	var refusal interface{ Unreachable() bool }
	return err != nil && !isRefusal(err) || errors.As(err, &refusal) && refusal.Unreachable()
}

func (l *groupStreams) established(node string) *trunkStream {
	if l == nil || l.trunk == nil {
		return nil
	}
	return l.trunk.t.link(node).established()
}

// trunkOnly reports whether the trunk is the only way to a node. It then dials in the background, at most once in
// keepEvery, to find out when that is over. l may be nil.
func (l *groupStreams) trunkOnly(id raft.ServerID) bool {
	s := l.established(string(id))
	if s == nil || !s.undialable.Load() {
		return false
	}
	if s.redialling.CompareAndSwap(false, true) {
		l.trunk.t.attend(func() {
			defer s.redialling.Store(false)
			l.recheck(id)
			select {
			case <-time.After(keepEvery):
			case <-l.done:
			}
		})
	}
	return true
}

// address returns the address at which raft's transport reaches a node. l may be nil.
func (l *groupStreams) address(id raft.ServerID) raft.ServerAddress {
	if s := l.established(string(id)); s != nil && l.trunkOnly(id) {
		return raft.ServerAddress(tunnelPrefix + id)
	}
	return raft.ServerAddress(id)
}

// recheck dials a node whose last dial has failed. l may be nil.
func (l *groupStreams) recheck(id raft.ServerID) {
	if s := l.established(string(id)); s != nil && s.undialable.Load() {
		if c, err := l.Dial(raft.ServerAddress(id), l.trunk.dial); err == nil {
			_ = c.Close()
		}
	}
}
