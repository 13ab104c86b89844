package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

// The life of a tracked connection before its owner has it.
const (
	statePending int32 = iota + 1 // in its handshake: the deadline closes it
	stateHanded                   // its owner has it
	stateExpired                  // the deadline came first
	stateEvicted                  // its place went to another client
)

// tracked is a connection that its port can close at any time, whoever has it.
type tracked struct {
	net.Conn // the accepted connection, or the TLS connection on it

	raw      net.Conn // what the network gave us; closing it never blocks
	deadline time.Time
	state    atomic.Int32
	once     sync.Once
	secure   bool     // Conn is TLS
	proxied  net.Addr // the client behind a proxy; nil: raw's

	// Of client connections only.
	renew     func() bool // see Conn.ResumeWrites; nil: a write ends at its deadline
	hello     []byte      // what a TLS client has sent before the first answer; nil if it is not collected
	recordMax int         // most plaintext in one TLS record, see recordLimit

	// Until release, reads are watched: what they cost is limited, and how long
	// they wait is known.
	in       *intake // nil: not accepted, but dialled
	slot     int     // place in Admission.pending plus one; under its lock
	entered  bool    // counted by Admission.enter
	proven   atomic.Bool
	patience atomic.Int64 // ns that the client may keep us waiting once it has sent something
	received atomic.Int64 // bytes
	since    atomic.Int64 // Admission.clock at the begin of the read under way; 0: none
	waited   atomic.Int64 // ns in reads that ended
	probing  atomic.Bool  // see Conn.Probing
	overrun  atomic.Bool  // more bytes came than are read before CONNECT

	mu     sync.Mutex
	timer  *time.Timer // closes the connection at the deadline
	closed bool
	undo   []func() // what Close does besides: leave the sets it is in
}

// newTracked begins to track raw. in is nil for a connection that was dialled.
func newTracked(raw net.Conn, deadline time.Time, in *intake) *tracked {
	t := &tracked{Conn: raw, raw: raw, deadline: deadline, in: in}
	t.proven.Store(in == nil)
	t.state.Store(statePending)
	return t
}

// Read implements net.Conn.
func (t *tracked) Read(p []byte) (int, error) {
	if t.secure {
		return t.Conn.Read(p) // TLS, which reads through a watched
	}
	return t.readRaw(p)
}

// readRaw reads from the network.
func (t *tracked) readRaw(p []byte) (int, error) {
	if t.proven.Load() {
		return t.raw.Read(p)
	}
	if most := t.in.preConnect; most > 0 {
		left := most - t.received.Load()
		if left <= 0 && len(p) > 0 {
			t.overrun.Store(true)
			return 0, errOverrun
		}
		p = p[:min(int64(len(p)), left)]
	}
	begin := t.in.adm.clock()
	t.since.Store(begin)
	n, err := t.raw.Read(p)
	t.received.Add(int64(n))
	t.waited.Add(t.in.adm.clock() - begin)
	t.since.Store(0)
	return n, err
}

// watched is the network connection below TLS.
type watched struct {
	net.Conn
	t *tracked
}

func (w watched) Read(p []byte) (int, error) {
	n, err := w.t.readRaw(p)
	if w.t.hello != nil {
		w.t.hello = append(w.t.hello, p[:n]...)
	}
	return n, err
}

func (w watched) Write(p []byte) (int, error) {
	if w.t.hello != nil { // the server answers, so the ClientHello is complete
		w.t.recordMax, w.t.hello = recordLimit(w.t.hello), nil
	}
	return w.t.writeRaw(p)
}

func (t *tracked) place() *int { return &t.slot }

func (t *tracked) overdue(now int64) (time.Duration, bool) {
	grace := evictSilent
	if t.received.Load() > 0 {
		grace = time.Duration(t.patience.Load())
	}
	since := t.since.Load()
	return time.Duration(t.waited.Load()+now-since) - grace, since != 0 && !t.probing.Load()
}

// release ends the handshake: reads are free, and the pending place is given
// back. It may be called several times.
func (t *tracked) release() {
	t.proven.Store(true)
	if t.in != nil {
		t.in.leave(t)
	}
}

// evict closes the connection for the benefit of another one. Who holds it in
// its handshake counts it; once it has an owner, nobody else would.
func (t *tracked) evict() {
	if !t.state.CompareAndSwap(statePending, stateEvicted) {
		t.in.reject(t, reasonEvicted, nil)
	}
	t.kill()
}

// arm starts the deadline. Whatever the layers above do with read deadlines,
// a connection that nobody took over by then is closed.
func (t *tracked) arm() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(time.Until(t.deadline), func() {
		if t.state.CompareAndSwap(statePending, stateExpired) {
			t.kill()
		}
	})
}

// handOver says that an owner takes the connection. False means that the
// deadline came first: the connection is closed and counted.
func (t *tracked) handOver() bool {
	if !t.state.CompareAndSwap(statePending, stateHanded) {
		return false
	}
	t.disarm()
	return true
}

func (t *tracked) disarm() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}

// onClose registers what to do when the connection is closed. False means
// that it is closed already; fn was not registered.
func (t *tracked) onClose(fn func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.undo = append(t.undo, fn)
	return true
}

// closing returns a channel that is closed with the connection, nil if that is closed already.
// After forget the connection does not keep the channel any more.
func (t *tracked) closing() (gone <-chan struct{}, forget func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, nil
	}
	ch, at := make(chan struct{}), len(t.undo)
	t.undo = append(t.undo, func() { close(ch) })
	return ch, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if !t.closed {
			t.undo[at] = func() {}
		}
	}
}

// finish leaves the sets, gives the slot back, and stops the deadline.
func (t *tracked) finish() {
	t.once.Do(func() {
		t.mu.Lock()
		t.closed = true
		undo := t.undo
		t.undo = nil
		t.mu.Unlock()
		for _, fn := range undo {
			fn()
		}
		t.release()
		t.disarm()
		if t.entered {
			t.in.adm.exit()
		}
	})
}

func (t *tracked) isClosed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closed
}

// peer is the address of the client, behind a proxy or not.
func (t *tracked) peer() net.Addr {
	if a, ok := t.proxied.(*identifiedAddr); ok {
		return a.Addr
	}
	if t.proxied != nil {
		return t.proxied
	}
	return t.raw.RemoteAddr()
}

// Close closes the connection. On TLS it says goodbye first, which takes up to
// 5 s if the other side does not read (crypto/tls).
func (t *tracked) Close() error {
	err := t.Conn.Close()
	t.finish()
	return err
}

// kill closes at once and says nothing.
func (t *tracked) kill() {
	_ = t.raw.Close()
	t.finish()
}

// tlsState returns the state of a TLS connection whose handshake is over, else nil.
func (t *tracked) tlsState() *tls.ConnectionState {
	tc, ok := t.Conn.(*tls.Conn)
	if !ok {
		return nil
	}
	s := tc.ConnectionState()
	return &s
}

// connSet is a set of connections that are closed together.
type connSet struct {
	mu     sync.Mutex
	conns  map[*tracked]struct{} // nil once closed
	closed bool
}

// add puts a connection in, and sees to it that it leaves when it is closed.
// False means that the set is closed, or the connection is.
func (s *connSet) add(t *tracked) bool {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return false
	}
	if s.conns == nil {
		s.conns = map[*tracked]struct{}{}
	}
	s.conns[t] = struct{}{}
	s.mu.Unlock()
	if !t.onClose(func() { s.remove(t) }) {
		s.remove(t)
		return false
	}
	return true
}

func (s *connSet) remove(t *tracked) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, t)
}

// close kills all connections, and those that come later are not let in.
func (s *connSet) close() {
	s.mu.Lock()
	all := s.conns
	s.conns, s.closed = nil, true
	s.mu.Unlock()
	for t := range all {
		t.kill()
	}
}

// The kernel wakes a blocked writer only when a third of the send buffer is free, which can take a slow client
// minutes. TLS and WebSocket cannot repeat a write that has timed out. So writes are resumed below them.

// ResumeWrites makes a write survive its deadline if the client has taken any bytes since the deadline was set.
// The write then calls renew, which sets a later deadline and returns true, or returns false to give up.
// Call ResumeWrites before the first Read or Write.
func (c *Conn) ResumeWrites(renew func() bool) { c.t.renew = renew }

// send writes to a client, through TLS if the connection has it.
func (t *tracked) send(p []byte) (int, error) {
	if !t.secure {
		return t.writeRaw(p)
	}
	sent := 0
	for t.recordMax > 0 && len(p)-sent > t.recordMax {
		n, err := t.Conn.Write(p[sent : sent+t.recordMax])
		if sent += n; err != nil {
			return sent, err
		}
	}
	n, err := t.Conn.Write(p[sent:])
	return sent + n, err
}

// writeRaw writes to the network.
func (t *tracked) writeRaw(p []byte) (int, error) {
	for sent := 0; ; {
		n, err := t.raw.Write(p[sent:])
		if sent += n; !t.resumable(err) {
			return sent, err
		}
		more := socket.TryWrite(t.raw, p[sent:])
		renewed := n+more > 0 && t.renew() // also if p is complete: the next TLS record may find no room
		if sent += more; sent == len(p) {
			return sent, nil
		}
		if !renewed {
			return sent, err
		}
	}
}

// writeVector is writeRaw for many buffers, which it consumes. It uses writev on a TCP connection.
func (t *tracked) writeVector(b *net.Buffers) (int64, error) {
	for sent := int64(0); ; {
		n, err := b.WriteTo(t.raw)
		if sent += n; !t.resumable(err) || len(*b) == 0 {
			return sent, err
		}
		more := socket.TryWrite(t.raw, (*b)[0])
		(*b)[0], sent = (*b)[0][more:], sent+int64(more)
		if n+int64(more) == 0 || !t.renew() {
			return sent, err
		}
	}
}

func (t *tracked) resumable(err error) bool {
	return err != nil && t.renew != nil && errors.Is(err, os.ErrDeadlineExceeded)
}
