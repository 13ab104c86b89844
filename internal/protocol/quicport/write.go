package quicport

import (
	"errors"
	"io"
	"net"
	"os"
)

// writer is the state of Conn.Write between its calls, which may end inside a packet.
type writer struct {
	frames  framer
	stream  *stream // of the packets that are being written
	packets int     // their number
	renew   func() bool
	err     error // of a failed Write
}

// ResumeWrites makes a write survive its deadline if the client has taken any bytes since the deadline was set.
// The write then calls renew, which sets a later deadline and returns true, or returns false to give up.
// Call ResumeWrites before the first Write.
func (c *Conn) ResumeWrites(renew func() bool) { c.out.renew = renew }

// Write implements net.Conn. It sends each MQTT packet in p on the stream that routes chooses. Only one goroutine
// may write at a time.
func (c *Conn) Write(p []byte) (int, error) {
	w := &c.out
	sent, at := 0, 0 // p[sent:at] is for w.stream
	for at < len(p) && w.err == nil {
		n, h, ok := w.frames.next(p[at:])
		if w.frames.inHead() {
			break // the framer keeps the rest until the next Write
		}
		if ok {
			if s := c.routes.choose(h); s != w.stream {
				w.send(p[sent:at])
				c.releaseStream()
				w.stream, sent = s, at
			}
			w.packets++
			w.send(h.earlier) // only the first packet in p has any
		}
		at += n
	}
	w.send(p[sent:at])
	if w.frames.left == 0 {
		c.releaseStream()
	}
	if w.err != nil {
		return 0, w.err
	}
	return len(p), nil
}

// WriteBuffers writes all buffers as one, and consumes them. Separate writes would leave datagrams half empty.
func (c *Conn) WriteBuffers(buffers *net.Buffers) (int64, error) {
	chunk := c.port.chunks.Get().(*[chunkSize]byte)
	defer c.port.chunks.Put(chunk)
	var total int64
	for len(*buffers) > 0 {
		n, _ := buffers.Read(chunk[:]) // its only error is io.EOF
		if _, err := c.Write(chunk[:n]); err != nil {
			return total, err
		}
		total += int64(n)
	}
	return total, nil
}

func (c *Conn) releaseStream() {
	if w := &c.out; w.stream != nil {
		c.routes.release(w.stream, w.packets)
		w.stream, w.packets = nil, 0
	}
}

func (w *writer) send(p []byte) {
	for len(p) > 0 && w.err == nil {
		n, err := w.stream.Write(p)
		p = p[n:]
		if n > 0 && w.renew != nil && errors.Is(err, os.ErrDeadlineExceeded) && w.renew() {
			continue
		}
		if w.err = streamError(err); errors.Is(w.err, io.EOF) {
			w.err = net.ErrClosed
		}
	}
}
