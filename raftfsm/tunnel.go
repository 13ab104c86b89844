package raftfsm

import (
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// A tunnel is a group's own stream inside the trunk, for times when the peer cannot be dialled. Each read and write of
// the dialling side is one call on the trunk, which suits raft's strict turns of request and response. A tunnel
// therefore has at most one chunk in flight, and delays heartbeats less than a pipeline does.

const (
	// maxTunnels bounds the tunnels of one trunk stream. A group needs one at a time. Further ones are refused.
	maxTunnels = 1024
	// tunnelReadBytes bounds one read, which carries only a response of raft.
	tunnelReadBytes = 4 << 10
)

type tunnelOp byte

const (
	tunnelOpen tunnelOp = iota + 1
	tunnelWrite
	tunnelRead
	tunnelClose // has no answer
)

// tunnelRequest is the message of a frameTunnel. Its answer is the bytes that were read, if any.
type tunnelRequest struct {
	id   uint64 // unique on the stream
	op   tunnelOp
	data []byte
}

// tunnelConn is the dialling side of a tunnel. Only Close may be called concurrently.
type tunnelConn struct {
	stream *trunkStream
	id     uint64
	// end has the group, the timeout of each call, and the channel that Close closes.
	end    trunkEnd
	unread []byte
}

func openTunnel(e *trunkEnd, s *trunkStream) (net.Conn, error) {
	c := &tunnelConn{
		stream: s, id: s.lastTunnel.Add(1),
		end: trunkEnd{t: e.t, group: e.group, patience: e.patience, closed: make(chan struct{})},
	}
	if err := s.call(c.frame(tunnelOpen, nil), nil, e); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *tunnelConn) frame(op tunnelOp, data []byte) frame {
	return frame{kind: frameTunnel, group: c.end.group, body: &tunnelRequest{id: c.id, op: op, data: data}}
}

func (c *tunnelConn) Write(b []byte) (n int, err error) {
	for n < len(b) {
		chunk := b[n:min(len(b), n+maxTrunkEntries)]
		if err := c.stream.call(c.frame(tunnelWrite, chunk), nil, &c.end); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}

func (c *tunnelConn) Read(b []byte) (int, error) {
	if len(c.unread) == 0 {
		if err := c.stream.call(c.frame(tunnelRead, nil), &c.unread, &c.end); err != nil {
			return 0, err
		}
	}
	n := copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *tunnelConn) Close() error {
	c.end.once.Do(func() {
		close(c.end.closed)
		c.end.t.attend(func() { _ = c.stream.out.send(c.frame(tunnelClose, nil)) }) // a broken stream closes it too
	})
	return nil
}

// SetDeadline sets the timeout of each later call.
func (c *tunnelConn) SetDeadline(t time.Time) error {
	if c.end.patience = never; !t.IsZero() {
		c.end.patience = time.Until(t)
	}
	return nil
}

func (c *tunnelConn) SetReadDeadline(t time.Time) error  { return c.SetDeadline(t) }
func (c *tunnelConn) SetWriteDeadline(t time.Time) error { return c.SetDeadline(t) }
func (c *tunnelConn) LocalAddr() net.Addr                { return c.stream.conn.LocalAddr() }
func (c *tunnelConn) RemoteAddr() net.Addr               { return c.stream.conn.RemoteAddr() }

// tunnelExit is the accepting side of a tunnel.
type tunnelExit struct {
	near, far net.Conn    // a pipe, whose far end goes to raft's transport
	busy      atomic.Bool // a second request in flight is refused
}

// serveTunnel starts one request. It runs on the reader of the stream, and does not wait for raft.
func (s *trunkServer) serveTunnel(f rawFrame, req *tunnelRequest) error {
	x := s.tunnels[req.id]
	switch {
	case req.op == tunnelClose:
		if delete(s.tunnels, req.id); x != nil {
			return x.near.Close()
		}
		return nil
	case req.op == tunnelOpen && x == nil && len(s.tunnels) < maxTunnels:
		x = new(tunnelExit)
		x.near, x.far = net.Pipe()
		s.tunnels[req.id] = x
	case req.op == tunnelOpen || x == nil:
		return s.refuse(f.group, f.number, "unknown tunnel, or too many tunnels")
	}
	if !x.busy.CompareAndSwap(false, true) {
		return s.refuse(f.group, f.number, "the tunnel is busy")
	}
	s.t.spawn(func() {
		data, err := x.perform(s.t.end(f.group), req)
		x.busy.Store(false)
		answer := frame{kind: frameAnswer, group: f.group, number: f.number, body: string(data)}
		if err != nil {
			answer.kind, answer.body = frameRefusal, err.Error()
		}
		_ = s.out.send(answer) // the reader notices a broken stream
	})
	return nil
}

func (x *tunnelExit) perform(e *trunkEnd, req *tunnelRequest) ([]byte, error) {
	switch {
	case e == nil || e.streams == nil:
		return nil, ErrClosed
	case req.op == tunnelOpen:
		return nil, e.streams.deliver(e.streams.track(x.far))
	case req.op == tunnelWrite:
		_, err := x.near.Write(req.data)
		return nil, err
	case req.op == tunnelRead:
		b := make([]byte, tunnelReadBytes)
		n, err := x.near.Read(b)
		return b[:n], err
	}
	return nil, errFrame
}
