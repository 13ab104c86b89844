package session

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// A client that is slowed down has its PINGREQ queued after its own publishes. Without a PINGRESP it would reconnect
// and lose those of QoS 0. So a waiting reader reads ahead and answers the pings early.
const (
	// aheadBytes bounds what a waiting reader reads ahead. Beyond it TCP applies backpressure.
	aheadBytes = 64 << 10
	// aheadAfter is how long it waits before it does so, because most waits are shorter. It pauses as long once it has
	// caught up, so that a stream of publishes does not wake it for every packet.
	aheadAfter = 250 * time.Millisecond
	// noDeadline is a read timeout that never expires. Without one, Read returns socket.ErrQuiet.
	noDeadline = 365 * 24 * time.Hour
)

// lookahead counts the packets that follow the one which the reader is handling.
type lookahead struct {
	bytes     int // of the counted packets, of which the last may be incomplete
	pings     int
	publishes int
	changes   int  // SUBSCRIBE and UNSUBSCRIBE
	ended     bool // by a DISCONNECT or a read error
}

// scan counts the packets whose fixed header has arrived since the previous call.
func (l *lookahead) scan(rd *reader) {
	l.bytes = max(l.bytes, rd.codec.Unspooled()) // waiting publishes can be released in the middle of a payload
	for buffered := rd.codec.Unread(); l.bytes < len(buffered)+len(rd.early); {
		var header [5]byte
		n := copy(header[:], buffered[min(l.bytes, len(buffered)):])
		n += copy(header[n:], rd.early[max(0, l.bytes-len(buffered)):])
		size, width := binary.Uvarint(header[1:n])
		if width <= 0 {
			return
		}
		l.bytes += 1 + width + int(size)
		t := mqtt.Type(header[0] >> 4)
		l.ended = l.ended || t == mqtt.TypeDisconnect
		l.pings += bit(t == mqtt.TypePingreq)
		l.publishes += bit(t == mqtt.TypePublish)
		l.changes += bit(t == mqtt.TypeSubscribe || t == mqtt.TypeUnsubscribe)
	}
}

// watcher owns the reader while the reader's goroutine waits. It runs only when input arrives.
type watcher struct {
	*reader
	reply      func(mqtt.Packet) bool
	onInput    func(lookahead) // nil unless the reader waits for admission or disk space
	pause      time.Duration   // after a read that had to wait for input
	stop, done chan struct{}
	began      time.Time // when run or end was first called; guarded by mu
}

// readingAhead returns the result of wait. Meanwhile it answers pings, and reports new input to onInput.
// Either may be late by up to twice the pause.
func (rd *reader) readingAhead(wait func() bool, reply func(mqtt.Packet) bool, onInput func(lookahead), pause time.Duration) bool {
	if rd.params.keepAliveTimeout() == 0 && onInput == nil {
		return wait()
	}
	now := rd.now()
	rd.beginThrottle(now)
	w := &watcher{reader: rd, reply: reply, onInput: onInput, pause: pause, stop: make(chan struct{}), done: make(chan struct{})}
	timer := time.AfterFunc(min(time.Duration(rd.readAheadAt-now), pause), w.run)
	defer func() {
		if !timer.Stop() {
			w.end()
		}
	}()
	return wait()
}

// beginThrottle restarts the timers of a waiting reader, unless it has just waited: successive short waits add up.
func (rd *reader) beginThrottle(now int64) {
	if rd.readAheadAt == 0 || now-rd.readAheadAt > int64(aheadAfter) {
		rd.readAheadAt, rd.hiddenPingAt = now+int64(aheadAfter), 0
	}
}

// run reads until the wait or the input ends. A read error comes again when the reader gets there.
func (w *watcher) run() {
	defer close(w.done)
	defer w.guard("throttle")
	w.mu.Lock()
	if w.began.IsZero() && !w.life.isEnding() {
		w.began = time.Now()
		_ = w.nc.SetReadDeadline(w.began.Add(noDeadline))
	}
	w.mu.Unlock()
	var ahead lookahead
	var err error
	var blocked bool
	for w.inspect(&ahead); err == nil && !ahead.ended && len(w.early) < aheadBytes; w.inspect(&ahead) {
		if blocked && !w.sleep(w.pause) {
			break
		}
		w.early = slices.Grow(w.early, 1<<10)
		n, began := 0, w.now()
		n, err = w.nc.Read(w.early[len(w.early):min(cap(w.early), aheadBytes)])
		w.early = w.early[:len(w.early)+n]
		blocked = w.now()-began > int64(probeTime) // a short read proves nothing: TLS returns one record at a time
		ahead.ended = err != nil && !isTimeout(err)
	}
	if len(w.early) < aheadBytes || w.onInput == nil || w.params.hiddenPingInterval() == 0 {
		w.hiddenPingAt = 0
		return
	}
	w.answerHiddenPings()
}

func (w *watcher) inspect(ahead *lookahead) {
	for ahead.scan(w.reader); int(w.pingsAnswered) < ahead.pings && w.reply(&mqtt.Pingresp{}); {
		w.pingsAnswered++
	}
	if w.onInput != nil {
		w.onInput(*ahead)
	}
}

// answerHiddenPings sends a PINGRESP each time that overload has kept the read-ahead full for a third of the
// keep-alive, or for 10 s. A PINGREQ may be further back, and its client would otherwise close the connection.
func (w *watcher) answerHiddenPings() {
	interval := int64(w.params.hiddenPingInterval())
	for {
		if now := w.now(); now >= w.hiddenPingAt {
			if w.hiddenPingAt != 0 {
				w.reply(&mqtt.Pingresp{})
			}
			w.hiddenPingAt = now + interval
		}
		if !w.sleep(time.Duration(w.hiddenPingAt - w.now())) {
			return
		}
	}
}

// sleep returns false as soon as the wait ends.
func (w *watcher) sleep(d time.Duration) bool {
	select {
	case <-w.stop:
		return false
	case <-time.After(d):
		return true
	}
}

// end returns the reader to its goroutine. A watcher that has only just started gets the time for one read.
func (w *watcher) end() {
	w.mu.Lock()
	w.began = cmp.Or(w.began, time.Now())
	_ = w.nc.SetReadDeadline(w.began.Add(probeTime))
	w.mu.Unlock()
	close(w.stop)
	<-w.done
	if w.readAheadAt = w.now() + int64(aheadAfter); len(w.early) == 0 {
		w.early = nil
	}
	w.setDeadline(time.Time{})
}

// takeAnsweredPing reports whether the PINGREQ that was just read has been answered ahead of its turn.
func (rd *reader) takeAnsweredPing() bool {
	answered := rd.pingsAnswered > 0
	rd.pingsAnswered -= int32(bit(answered))
	return answered
}
