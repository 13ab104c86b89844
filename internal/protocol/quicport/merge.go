package quicport

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/quic-go/quic-go"
)

const (
	// chunkSize is the most that is read from a stream at once.
	chunkSize = 16 << 10
	// finWait bounds how long quic-go is held up when the control stream's FIN arrives: see addControlStream.
	finWait = 50 * time.Millisecond
)

// addControlStream starts to read the client's first stream.
func (c *Conn) addControlStream(qs *quic.Stream) {
	c.turn = make(chan struct{}, 1)
	s := c.routes.init(qs)
	done := make(chan struct{})
	c.port.wg.Go(func() {
		defer close(done)
		m := merger{conn: c, stream: s, control: true}
		c.in.end(streamError(m.run()))
		m.endTurn()
	})
	// quic-go discards unread data when CONNECTION_CLOSE arrives, which may directly follow DISCONNECT and FIN. The
	// client's will would then be published. quic-go handles no further packet while this callback runs.
	qs.SetReceiveFinalSizeCallback(func(int64) {
		c.in.controlFinished()
		late := time.NewTimer(finWait)
		defer late.Stop()
		select {
		case <-done:
		case <-late.C:
		}
	})
}

// addDataStream starts to read a further stream once CONNACK is on its way. QUIC does not order streams, so its
// packets could otherwise overtake CONNECT.
func (c *Conn) addDataStream(qs *quic.Stream) {
	s := c.routes.add(qs)
	context.AfterFunc(qs.Context(), func() {
		if _, stopped := errors.AsType[*quic.StreamError](context.Cause(qs.Context())); stopped && c.routes.stopped(s) {
			c.abort(errStopped) // the client gets those packets again when it resumes its session
		}
	})
	c.port.wg.Go(func() {
		select {
		case <-c.routes.connacked:
		case <-c.qc.Context().Done():
			return
		}
		m := merger{conn: c, stream: s}
		err := m.run()
		switch {
		case m.frames.atBoundary():
			c.routes.finished(s)
		case errors.Is(err, net.ErrClosed): // the connection has ended, which the control stream reports
			if m.inTurn {
				c.in.end(streamError(err)) // no other stream may continue this packet
			}
		default:
			c.abort(errTruncated)
		}
		m.endTurn()
	})
}

// merger moves the packets of one stream to the connection's input.
//
// The streams take turns, so that their packets do not mix. A data stream collects a packet of up to wholeLimit
// bytes before it takes its turn, so that a lost datagram delays no other stream. It keeps its turn while a larger
// packet passes through. The control stream passes every byte on at once: the session then refuses bad input as
// early as over TCP, and sees the progress of a slow client.
type merger struct {
	conn    *Conn
	stream  *stream
	control bool
	frames  framer
	start   []byte // of a packet that is being collected
	inTurn  bool
	peeked  [1]byte
}

// run returns the error that ends the stream.
func (m *merger) run() error {
	for {
		_, _ = m.stream.Peek(m.peeked[:]) // it waits without a buffer, and Read repeats its error
		chunk := m.conn.port.chunks.Get().(*[chunkSize]byte)
		n, err := m.stream.Read(chunk[:])
		m.merge(chunk[:n])
		m.conn.port.chunks.Put(chunk)
		if err != nil {
			return err
		}
	}
}

func (m *merger) merge(chunk []byte) {
	complete := 0
	for at := 0; at < len(chunk); {
		n, h, ok := m.frames.next(chunk[at:])
		if ok {
			m.conn.routes.received(m.stream, h)
		}
		if at += n; m.frames.atBoundary() {
			complete = at
		}
	}
	if complete > 0 {
		m.pass(chunk[:complete])
		m.endTurn()
	}
	switch rest := chunk[complete:]; {
	case len(rest) == 0:
	case m.control || m.inTurn || len(m.start)+len(rest) > wholeLimit:
		m.pass(rest)
	default:
		m.start = append(m.start, rest...)
	}
}

// pass waits for the stream's turn, and adds the collected bytes and p to the input.
func (m *merger) pass(p []byte) {
	if !m.inTurn {
		m.conn.turn <- struct{}{}
		m.inTurn = true
	}
	if m.start != nil {
		m.conn.in.add(m.start, m.control)
		m.start = nil
	}
	m.conn.in.add(p, m.control)
}

func (m *merger) endTurn() {
	if m.inTurn {
		<-m.conn.turn
		m.inTurn = false
	}
}
