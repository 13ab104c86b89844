package session

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// lateAfter is the age from which a CONNECT on a closed socket must prove that it is its client's newest. Below it,
// the latency of a commit would make a device that publishes and closes in a loop fail that proof.
const lateAfter = 100 * time.Millisecond

// olderWait limits how long a CONNECT waits for older connections that its client has closed.
const olderWait = 3 * time.Second

// Arrival lets the backend order a CONNECT with the other connections of its client. It keeps a CONNECT that has
// waited from replacing a connection that its client has made in the meantime.
type Arrival struct {
	// Epoch is the KnownEpoch of Key at the time At.
	Key   command.SessionKey
	Epoch uint64
	At    time.Time
	// Opened is when the client opened the connection.
	Opened time.Time
	// OpenedEpoch is the KnownEpoch of Key at about that time, or 0.
	OpenedEpoch uint64
	openedKey   command.SessionKey // the login may choose another Key
	// Left means that the client may have given up before At, so Epoch may include its next connection.
	Left bool
	// Client, unless it is nil, repeats that check. Only the goroutine that runs Sessions.Connect may use it.
	Client interface{ MayHaveLeft() bool }
}

func (c *Conn) noteArrival(key command.SessionKey, a *Arrival) {
	if a.Key != key {
		a.Key, a.At, a.Epoch = key, time.Now(), c.srv.be.Sessions.KnownEpoch(key)
	}
}

// noteOpening records which connections precede a CONNECT that is about to be held, unless it is late already. Their
// ages cannot show that after an outage, in which the shard's clock stops.
func (c *Conn) noteOpening(cn *mqtt.Connect, a *Arrival) {
	var now Arrival
	c.noteArrival(c.claimedKey(cn), &now)
	if opened, _ := c.reader.socketState(); time.Since(opened) <= lateAfter {
		a.openedKey, a.OpenedEpoch = now.Key, now.Epoch
	}
}

// completeArrival follows the login. It reads the epoch before it probes the socket, because the node can pause in
// between.
func (c *Conn) completeArrival(a *Arrival) error {
	rd, key := &c.reader, command.SessionKey{Tenant: c.params.ident.Tenant, ClientID: c.params.ident.ClientID}
	if c.noteArrival(key, a); a.openedKey != key {
		a.OpenedEpoch = 0
	}
	opened, closed := rd.socketState()
	left := rd.leftLate(opened, closed)
	if left && rd.abandoned() {
		return errGone
	}
	previous, authorizing := c.previousAuthorizing(key)
	late := left || authorizing && c.params.meta.device == nil // its client may connect again during the wait
	if c.awaitOlder(key, opened, late && (closed || rd.hungUp())) {
		a.Key = command.SessionKey{}
		c.noteArrival(key, a)
		left = left || rd.MayHaveLeft()
	}
	if authorizing { // the epoch must not include a connection that the client makes during this wait
		a.Epoch, left = max(a.Epoch, previous), left || rd.MayHaveLeft()
		c.awaitAuthorized(key)
	}
	a.Opened, a.Left, a.Client = opened, left, rd
	return nil
}

// lateConn is a connection that its client closed before the node executed its CONNECT.
type lateConn struct {
	opened time.Time
	done   <-chan struct{}
}

// awaitOlder lets the client's older, closed connections to this node finish, and reports whether it has waited. A
// device that publishes and closes leaves several in the listen backlog, and the newest would discard the others.
// No guarantee depends on the wait, so the CONNECT proceeds after olderWait.
func (c *Conn) awaitOlder(key command.SessionKey, opened time.Time, closed bool) (waited bool) {
	s := c.srv.reg.shard(key)
	if !closed && s.lateBefore(key, opened) == nil {
		return false
	}
	c.inbound.endTurn() // a CONNECT that only waits must not keep others from being admitted
	defer c.yieldPlace()()
	if closed {
		s.addLate(c.life.ctx, key, opened)
		c.life.sleep(min(time.Since(opened)/4, holdPoll*5/4)) // the others may be held, or still logging in
	}
	ctx, cancel := context.WithTimeout(c.life.ctx, olderWait)
	defer cancel()
	for older := s.lateBefore(key, opened); older != nil && ctx.Err() == nil; older = s.lateBefore(key, opened) {
		select {
		case <-older.done:
		case <-ctx.Done():
		}
	}
	c.inbound.turn, _ = c.srv.cfg.Admission.Acquire(ctx, admission.Connect, key.Tenant, 1) // it was admitted once already
	return true
}

// addLate lists a connection until ctx is done.
func (s *registryShard) addLate(ctx context.Context, key command.SessionKey, opened time.Time) {
	done := make(chan struct{})
	l := &lateConn{opened, done}
	s.mu.Lock()
	s.late[key] = append(s.late[key], l)
	s.mu.Unlock()
	context.AfterFunc(ctx, func() {
		defer close(done)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.late[key] = slices.DeleteFunc(s.late[key], func(o *lateConn) bool { return o == l }); len(s.late[key]) == 0 {
			delete(s.late, key)
		}
	})
}

// lateBefore returns the client's newest listed connection that was opened before a time, or nil.
func (s *registryShard) lateBefore(key command.SessionKey, opened time.Time) (newest *lateConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.late[key] {
		if l.opened.Before(opened) && (newest == nil || l.opened.After(newest.opened)) {
			newest = l
		}
	}
	return newest
}

// discardIfReplaced makes the teardown count the QoS 0 publishes that follow a CONNECT which has lost its session to
// another connection. err is the result of attach.
func (c *Conn) discardIfReplaced(err error, maxPacket uint32) {
	if c.reader.hasInput() && (errors.Is(err, ErrStale) || c.life.isClosing() && c.life.closeCause().kind == closeTakeover) {
		c.reader.discarded = true
		c.reader.codec.SetMaxPacketSize(maxPacket)
		c.established()
	}
}

// socketState returns when the client opened the connection, and whether the kernel has seen it close.
func (d *deps) socketState() (opened time.Time, closed bool) {
	opened = d.params.meta.AcceptedAt
	if tcp, ok := d.nc.(interface{ Waited() (time.Duration, bool) }); ok {
		now := time.Now()
		age, closed := tcp.Waited()
		return now.Add(-max(age, now.Sub(opened))), closed
	}
	return opened, false
}

// MayHaveLeft reports whether the CONNECT is late, and its client has closed the connection, has sent so much that
// the close would not be visible, or has published. A broken network can lose the close, and an old PUBLISH would
// then replace newer retained messages.
func (rd *reader) MayHaveLeft() bool { return rd.leftLate(rd.socketState()) }

func (rd *reader) leftLate(opened time.Time, closed bool) bool {
	return time.Since(opened) > lateAfter && rd.params.meta.device == nil &&
		(!isTimeout(rd.probe()) || closed || rd.codec.CountAhead(mqtt.TypePublish, rd.early) > 0)
}

// abandoned reports whether the client has given up a CONNECT that was delayed: by the node's startup, in the
// listen backlog or by the login. A client that publishes and closes never meant to wait for its CONNACK.
func (rd *reader) abandoned() bool {
	opened, _ := rd.socketState()
	return time.Since(opened) > abandonAfter && rd.params.meta.device == nil && rd.gaveUp()
}

// gaveUp reports whether the client has closed the connection without a PUBLISH.
func (rd *reader) gaveUp() bool {
	return rd.hungUp() && rd.codec.CountAhead(mqtt.TypePublish, rd.early) == 0
}

func (rd *reader) hungUp() bool {
	err := rd.probe()
	return err != nil && !isTimeout(err)
}

type probeBuffer [1 << 10]byte

var probeBuffers = sync.Pool{New: func() any { return new(probeBuffer) }}

// probe looks for the end of the client's input, and keeps what it reads for the codec. It returns a timeout if
// the connection is open, another error if it is closed, and nil if there is too much input to tell.
func (rd *reader) probe() error {
	if p, ok := rd.nc.(interface{ Probing(on bool) }); ok {
		p.Probing(true)
		defer p.Probing(false)
	}
	defer func() { // an AUTH exchange may follow
		if rd.mu.Lock(); !rd.life.isClosing() {
			_ = rd.nc.SetReadDeadline(rd.params.meta.AcceptedAt.Add(rd.cfg.ConnectTimeout))
		}
		rd.mu.Unlock()
	}()
	b := probeBuffers.Get().(*probeBuffer)
	defer probeBuffers.Put(b)
	for i, quiet := 0, false; i < probeReads && len(rd.early) < probeReads*len(b); i++ {
		_ = rd.nc.SetReadDeadline(time.Now().Add(probeTime))
		n, err := rd.nc.Read(b[:])
		rd.early = append(rd.early, b[:n]...)
		// On a busy node the deadline can pass before the read starts, so a timeout after input is confirmed.
		if err != nil && (quiet || !isTimeout(err) || !rd.hasInput()) {
			return err
		}
		quiet = err != nil
	}
	return nil
}
