package session

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// lateAfter is the age from which a CONNECT on a closed socket must prove that it is its client's newest. Below it,
// the latency of a commit would make a device that publishes and closes in a loop fail that proof.
const lateAfter = 100 * time.Millisecond

// Epochs is an optional interface of Sessions. It keeps a CONNECT that has waited from replacing a connection that
// its client has made in the meantime.
type Epochs interface {
	// KnownEpoch returns the highest epoch that this node knows in the shard of a session. It does not block.
	KnownEpoch(key command.SessionKey) uint64
}

// Arrival lets the backend order a CONNECT with the other connections of its client.
type Arrival struct {
	// Epoch is the KnownEpoch of Key at the time At.
	Key   command.SessionKey
	Epoch uint64
	At    time.Time
	// Opened is when the client opened the connection.
	Opened time.Time
	// Left means that the client may have given up before At, so Epoch may include its next connection.
	Left bool
	// Client, unless it is nil, repeats that check. Only the goroutine that runs Sessions.Connect may use it.
	Client interface{ MayHaveLeft() bool }
}

func (c *Conn) noteArrival(key command.SessionKey, a *Arrival) {
	if e, ok := c.srv.be.Sessions.(Epochs); ok && a.Key != key {
		*a = Arrival{Key: key, At: time.Now(), Epoch: e.KnownEpoch(key)}
	}
}

// completeArrival follows the login. It reads the epoch before it probes the socket, because the node can pause in
// between.
func (c *Conn) completeArrival(a *Arrival) error {
	rd := &c.reader
	c.noteArrival(command.SessionKey{Tenant: c.params.ident.Tenant, ClientID: c.params.ident.ClientID}, a)
	opened, closed := rd.socketState()
	a.Opened, a.Left, a.Client = opened, rd.leftLate(opened, closed), rd
	if a.Left && rd.abandoned() {
		return errGone
	}
	return nil
}

// socketState returns when the client opened the connection, and whether the kernel has seen it close.
func (rd *reader) socketState() (opened time.Time, closed bool) {
	opened = rd.params.meta.AcceptedAt
	if tcp, ok := rd.nc.(interface{ Waited() (time.Duration, bool) }); ok {
		now := time.Now()
		age, closed := tcp.Waited()
		return now.Add(-max(age, now.Sub(opened))), closed
	}
	return opened, false
}

// MayHaveLeft reports whether the CONNECT is late, and its client has closed the connection or has sent so much
// that the close would not be visible.
func (rd *reader) MayHaveLeft() bool { return rd.leftLate(rd.socketState()) }

func (rd *reader) leftLate(opened time.Time, closed bool) bool {
	return time.Since(opened) > lateAfter && rd.params.meta.device == nil && (!isTimeout(rd.probe()) || closed)
}

// abandoned reports whether the client has given up a CONNECT that was delayed: by the node's startup, in the
// listen backlog or by the login. A client that publishes and closes never meant to wait for its CONNACK.
func (rd *reader) abandoned() bool {
	opened, _ := rd.socketState()
	return time.Since(opened) > abandonAfter && rd.params.meta.device == nil && rd.gaveUp()
}

// gaveUp reports whether the client has closed the connection without a PUBLISH.
func (rd *reader) gaveUp() bool {
	err := rd.probe()
	return err != nil && !isTimeout(err) && rd.codec.CountAhead(mqtt.TypePublish, rd.early) == 0
}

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
	b := make([]byte, 1<<10)
	for i, quiet := 0, false; i < probeReads && len(rd.early) < probeReads*len(b); i++ {
		_ = rd.nc.SetReadDeadline(time.Now().Add(probeTime))
		n, err := rd.nc.Read(b)
		rd.early = append(rd.early, b[:n]...)
		// On a busy node the deadline can pass before the read starts, so a timeout after input is confirmed.
		if err != nil && (quiet || !isTimeout(err) || !rd.hasInput()) {
			return err
		}
		quiet = err != nil
	}
	return nil
}
