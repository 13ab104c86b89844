package session

import (
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
	"github.com/flotilla-mqtt/flotilla/session/internal/keepalive"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// lostReadTimeout limits how long the reader keeps processing input after a write has failed. Without it, a
// client that keeps sending faster than the reader consumes would keep the connection open.
const lostReadTimeout = 30 * time.Second

// activityBytes is the number of bytes of a partial packet that count as activity for the keep-alive.
const activityBytes = 1 << 10

// lingerTime is how long a client may take to read the final packets. Closing a socket with unread input resets it,
// and they would be lost.
const lingerTime = 200 * time.Millisecond

// reader turns the input of the socket into packets. Only the reader goroutine uses it, so it needs no lock.
type reader struct {
	*deps
	keepAlive     *keepalive.Entry
	codec         *mqtt.Reader
	early         []byte // read ahead of the codec; it precedes the input of the socket
	readAheadAt   int64  // in ns of node.now
	hiddenPingAt  int64  // when answerHiddenPings next sends a PINGRESP, or 0
	waited        int64  // ns spent waiting for input since a write failed
	pingsAnswered int32  // PINGREQ packets that were answered before the codec reached them
	heard         int16  // bytes since the keep-alive was last restarted
	inputEnded    bool   // a DISCONNECT has been read
	discarded     bool   // a takeover has discarded a QoS 0 publish
}

func (rd *reader) init(d *deps, keepAlive *keepalive.Entry) {
	lim := d.params.lim
	rd.deps, rd.keepAlive, rd.codec = d, keepAlive, mqtt.NewReader(rd, lim.packet)
	rd.codec.SetMaxPacketSize(min(lim.MaxPacketSize, lim.packet.MaxConnectSize)) // until the client has logged in
}

// Read is the codec's input. It restarts the keep-alive as bytes arrive: on a slow link, a large packet can take
// longer than the keep-alive, and the client cannot send PINGREQ in the middle of it.
func (rd *reader) Read(p []byte) (int, error) {
	if len(rd.early) > 0 {
		n := copy(p, rd.early)
		if rd.early = rd.early[n:]; len(rd.early) == 0 {
			rd.early = nil
		}
		return n, nil
	}
	n, err := rd.nc.Read(p)
	if rd.heard += int16(min(n, activityBytes)); rd.heard >= activityBytes {
		rd.heard = 0
		rd.keepAlive.Touch(rd.now())
	}
	return n, err
}

// next returns the next packet, and records the start of the wait for the keep-alive wheel and the timeouts of jobs.
// polling means that the caller continues the wait after a timeout.
func (rd *reader) next(polling bool) (mqtt.Packet, error) {
	if rd.codec.Ready() {
		return rd.codec.Next()
	}
	since, lostBefore := rd.now(), rd.life.lost.Load()
	rd.beginWait(since)
	p, err := rd.codec.Next()
	if !errors.Is(err, socket.ErrQuiet) && (!polling || !isTimeout(err)) {
		rd.endWait()
	}
	if lost := rd.life.lost.Load(); lost != 0 {
		if lostBefore != 0 {
			since += lost - lostBefore // the packet has waited that long for the node
		}
		rd.waited += rd.now() - max(since, lost)
	}
	return p, err
}

// beginWait notes that the reader waits for input. A parked reader resumes its earlier wait.
func (rd *reader) beginWait(now int64) {
	rd.keepAlive.BeginWait(now)
	rd.life.listened.start(now)
}

// endWait notes that the reader is busy, if it has been waiting for input.
func (rd *reader) endWait() {
	if rd.keepAlive.Waiting() {
		rd.keepAlive.EndWait()
		rd.life.listened.stop(rd.now())
	}
}

// setDeadline sets the read deadline, unless the end of the connection has set one.
func (rd *reader) setDeadline(t time.Time) {
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if !rd.life.isEnding() && rd.life.lost.Load() == 0 {
		_ = rd.nc.SetReadDeadline(t)
	}
}

// hasInput reports whether at least a part of another packet has been read.
func (rd *reader) hasInput() bool { return rd.codec.Buffered() > 0 || len(rd.early) > 0 }

func (rd *reader) endInput() { rd.inputEnded = true }

// limitWait sets the read deadline after a failed write. Time spent waiting counts toward CloseTimeout, even if
// the client still sends. Time spent processing counts only toward lostReadTimeout.
func (rd *reader) limitWait() {
	if lost := rd.life.lost.Load(); lost != 0 && !rd.life.isClosing() {
		left := min(rd.cfg.CloseTimeout-time.Duration(rd.waited), lostReadTimeout-time.Duration(rd.now()-lost))
		_ = rd.nc.SetReadDeadline(time.Now().Add(left))
	}
}

// drain discards the input of a closed connection while the client reads the final packets.
func (rd *reader) drain() {
	rd.mu.Lock()
	linger := rd.life.linger && !rd.life.broken && rd.params.meta.device == nil // a device has no socket to reset
	rd.mu.Unlock()
	if !linger {
		return
	}
	if cw, ok := rd.nc.(interface{ CloseWrite() error }); ok {
		_ = cw.CloseWrite()
	}
	err := rd.nc.SetReadDeadline(time.Now().Add(min(lingerTime, rd.cfg.CloseTimeout)))
	for buf := make([]byte, 512); err == nil; {
		_, err = rd.nc.Read(buf)
	}
}
