package session

import (
	"errors"
	"os"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/internal/outbox"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// finalWriteTimeout limits the writes after a client's DISCONNECT. The cluster learns how the connection ended only after
// them, and a takeover waits just 100 ms for that (cluster.goodbyeGrace) before it publishes the will (I15).
const finalWriteTimeout = 20 * time.Millisecond

// tryWriter is a connection that can write without waiting.
type tryWriter interface {
	// TryWrite returns how many bytes the connection has taken. It leaves errors for Write to find.
	TryWrite(p []byte) int
}

// writeResumer is a connection that resumes a write which has timed out, if its client has taken any bytes.
type writeResumer interface {
	// ResumeWrites sets the function that renews the write deadline, or returns false to give up.
	ResumeWrites(renew func() bool)
}

// writeListener is told when a write has ended, and so has freed space in the outbox.
type writeListener interface{ writtenLocked() }

// writer encodes packets into the outbox, and writes that to the socket. mu guards it.
type writer struct {
	*deps
	aliases    *qos.AliasOut // nil if the client accepts no topic aliases
	writing    bool          // the goroutine runs
	resumes    bool          // the socket is a writeResumer
	out        outbox.Outbox
	account    *account // nil while the connection holds no delivery memory
	writeUntil int64    // the write deadline, in ns of node.now
	writeFn    func()
	listener   writeListener
}

func (w *writer) init(d *deps, listener writeListener) {
	w.deps, w.listener = d, listener
	if nc, ok := d.nc.(writeResumer); ok {
		w.resumes = true
		nc.ResumeWrites(w.extendDeadline)
	}
}

func (w *writer) attachLocked(topicAliasMaximum uint16) {
	if n := min(topicAliasMaximum, w.params.lim.TopicAliasMaximum); n > 0 && w.params.version == mqtt.V5 {
		w.aliases = qos.NewAliasOut(n)
	}
}

// closeLocked adds the DISCONNECT of a closing connection, and limits the time for the remaining writes.
func (w *writer) closeLocked() {
	why, timeout := w.life.cause, w.cfg.CloseTimeout
	if why.kind == closeTakeover {
		w.discardLocked() // the new connection sends it all again
	}
	if w.life.connack != connackNone && !w.life.broken && why.code.Failed() && w.params.version == mqtt.V5 {
		w.appendDisconnectLocked(why)
		w.life.lingerLocked()
	}
	if why.kind == closeClient || w.life.yielded.Load() {
		timeout = min(timeout, finalWriteTimeout)
	}
	_ = w.nc.SetWriteDeadline(time.Now().Add(timeout))
	w.flushLocked()
}

func (w *writer) discardLocked() { w.out.Discard() }

// tryPingresp writes a PINGRESP if nothing is in front of it and the connection takes it at once.
// Starting the writer for two bytes costs more than the write, and pings are all that idle clients do.
func (w *writer) tryPingresp() bool {
	nc, ok := w.nc.(tryWriter)
	if !ok {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.writing || w.out.Waiting() > 0 || w.life.holdsConnackLocked() || w.life.broken || w.life.isClosing() {
		return false
	}
	pingresp := []byte{byte(mqtt.TypePingresp) << 4, 0}
	n := nc.TryWrite(pingresp)
	if n == 0 {
		return false
	}
	w.report.writtenLocked(n, w.now())
	w.report.packetSent(&mqtt.Pingresp{}, len(pingresp))
	if n < len(pingresp) {
		w.out.Add(pingresp[n:])
		w.flushLocked()
	}
	return true
}

// flushLocked starts the writer if there is something for it.
func (w *writer) flushLocked() {
	if w.life.broken && !w.life.isClosing() {
		w.out.Discard() // the reader still processes its input
		return
	}
	if w.life.holdsConnackLocked() || w.writing || (w.out.Waiting() == 0 && !w.life.isClosing()) {
		return
	}
	w.writing = true
	w.life.startLocked()
	if w.writeFn == nil {
		w.writeFn = w.run // bound once: a go statement with a receiver allocates each time
	}
	go w.writeFn()
}

// run is the writer goroutine. What is added while it writes leaves with
// its next write, so acknowledgements and deliveries share system calls.
func (w *writer) run() {
	defer w.life.exited()
	defer w.guard("writer")
	for b, ok := w.takeBatch(); ok; {
		b, ok = w.afterWrite(b.Write(w.nc, w))
	}
}

// takeBatch returns what is to be written; false ends the writer.
func (w *writer) takeBatch() (outbox.Batch, bool) {
	now := w.now()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.takeBatchLocked(now)
}

func (w *writer) takeBatchLocked(now int64) (outbox.Batch, bool) {
	if w.life.broken || w.life.holdsConnackLocked() || w.out.Waiting() == 0 {
		w.writing = false
		if w.life.isClosing() {
			// Interrupt the reader, which tears the connection down.
			_ = w.nc.SetReadDeadline(time.Unix(1, 0))
		}
		return outbox.Batch{}, false
	}
	w.life.advanceLocked(connackSent)
	w.extendDeadlineLocked(now)
	return w.out.Take(), true
}

// afterWrite completes a write, and takes the next batch under the same lock.
func (w *writer) afterWrite(err error) (outbox.Batch, bool) {
	now := w.now() // outside the lock, for which a fan-out may wait
	w.mu.Lock()
	defer w.mu.Unlock()
	n := w.out.Written()
	w.report.writtenLocked(n, now)
	w.releaseSharedLocked(n)
	if err != nil {
		if w.discardLocked(); w.life.writeFailedLocked(err, now) {
			_ = w.nc.SetReadDeadline(time.Now().Add(w.cfg.CloseTimeout))
		}
	}
	w.listener.writtenLocked()
	return w.takeBatchLocked(now)
}

// BetweenWrites implements outbox.Pacer.
func (w *writer) BetweenWrites() { w.extendDeadline() }

// Retry implements outbox.Pacer. A write that times out after some progress continues, here or in a writeResumer.
func (w *writer) Retry(err error) bool {
	return !w.resumes && errors.Is(err, os.ErrDeadlineExceeded) && !w.life.isClosing()
}

// extendDeadline sets the write deadline, between one and one and a half timeouts away, so that it does not have to
// be set for each write. It returns false if the connection is closing, which has set the last deadline.
func (w *writer) extendDeadline() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.extendDeadlineLocked(w.now())
}

func (w *writer) extendDeadlineLocked(now int64) bool {
	if w.life.isClosing() {
		return false
	}
	if w.account != nil {
		w.account.movedAt = now
	}
	if t := w.cfg.WriteTimeout; w.writeUntil-now < int64(t) {
		w.writeUntil = now + int64(t+t/2)
		_ = w.nc.SetWriteDeadline(time.Now().Add(t + t/2))
	}
	return true
}

// blockedLocked returns how long the current write has made no progress, or 0 if none holds delivery memory.
func (w *writer) blockedLocked(now int64) time.Duration {
	if w.account == nil || w.out.Len() == w.out.Waiting() {
		return 0
	}
	return time.Duration(now - w.account.movedAt)
}

// expireWriteLocked lets the current write time out now. It continues if the client has taken any of its bytes.
func (w *writer) expireWriteLocked() {
	w.writeUntil = 0
	_ = w.nc.SetWriteDeadline(time.Now())
}

// responsesFullLocked reports whether the client has stopped reading its responses. Deliveries alone cannot reach
// the limit, so a client may write a full window before it reads.
func (w *writer) responsesFullLocked() bool {
	return w.out.InMemory() >= 2*(w.cfg.OutboxBytes+int(min(w.params.lim.MaxPacketSize, MaxWhole)))
}

// appendLocked encodes a packet into the outbox, or closes the connection if it is invalid or too large.
func (w *writer) appendLocked(p mqtt.Packet) {
	b := w.out.Grow(64)
	n := len(b)
	b, err := mqtt.Append(b, w.params.version, p)
	if err != nil {
		w.life.closeLocked(cause{kind: closeRefused, msg: err.Error()})
		return
	}
	if !w.params.accepts(len(b) - n) {
		w.life.closeLocked(cause{kind: closeRefused, msg: "a response exceeds the client's maximum packet size"})
		return
	}
	w.out.Commit(b)
	w.report.packetSent(p, len(b)-n)
}

// appendRefusalLocked adds a CONNACK that refuses the client, if its version has the code and the packet fits.
func (w *writer) appendRefusalLocked(code mqtt.ReasonCode, msg, server string) {
	ack := &mqtt.Connack{Code: code}
	if w.params.version == mqtt.V5 {
		ack.ReasonString, ack.ServerReference = msg, server
	} else if _, ok := code.ReturnCode(); !ok || w.params.version == 0 {
		return
	}
	if !w.params.fits(ack) { // v5:MQTT-3.2.2-19
		ack.ReasonString = ""
	}
	if !w.params.fits(ack) {
		ack.ServerReference = ""
	}
	if w.params.fits(ack) {
		w.appendLocked(ack)
		w.life.lingerLocked()
	}
}

func (w *writer) appendDisconnectLocked(why cause) {
	code := why.code
	if !code.ValidIn(mqtt.TypeDisconnect) {
		code = mqtt.UnspecifiedError
	}
	// A reason string is allowed in DISCONNECT whatever the client asked for.
	d := &mqtt.Disconnect{Code: code, ServerReference: why.server, ReasonString: why.msg}
	if !w.params.fits(d) { // v5:MQTT-3.14.2-3
		d.ReasonString = ""
	}
	if !w.params.fits(d) {
		d.ServerReference = ""
	}
	if w.params.fits(d) {
		w.appendLocked(d)
	}
}

// appendAckLocked adds a PUBACK, PUBREC, PUBREL or PUBCOMP. A failure includes a reason string if the client
// accepts one. label is as for Outcome.Reason.
func (w *writer) appendAckLocked(t mqtt.Type, pid uint16, code mqtt.ReasonCode, label string) {
	if w.params.version != mqtt.V5 {
		code = mqtt.Success // 3.x has no equivalent of 0x92 and 0x10
	}
	if code.Failed() && code.ValidIn(t) {
		if s := w.params.reasonString(refusalText(code, label)); s != "" {
			a := &mqtt.Puback{PacketID: pid, Code: code, ReasonString: s}
			w.appendLocked([...]mqtt.Packet{a, (*mqtt.Pubrec)(a), (*mqtt.Pubrel)(a), (*mqtt.Pubcomp)(a)}[t-mqtt.TypePuback])
			return
		}
	}
	before := w.out.Len()
	w.out.Commit(mqtt.AppendAck(w.out.Grow(8), w.params.version, t, pid, code))
	w.report.ackSent(t, pid, code, w.out.Len()-before)
}

// appendPublishLocked adds p, which has size bytes. It uses a topic alias if the client accepts one. If shared is
// not nil, the outbox refers to its payload instead of copying that of p.
func (w *writer) appendPublishLocked(p *mqtt.Publish, size int, shared *sharedMessage) {
	const aliasBytes = 5 // the property, and two lengths that may grow by a byte each
	topic, known := p.Topic, false
	if size += aliasBytes; w.aliases != nil && w.params.accepts(size) && size <= maxPublishBytes {
		if p.TopicAlias, known = w.aliases.Use(topic); known {
			p.Topic = nil
		}
	}
	head := p
	if shared != nil {
		head = new(*p)
		head.Payload, head.ContentSize = nil, len(p.Payload)
	}
	size -= head.ContentSize
	w.out.Commit(mqtt.AppendPublish(slices.Grow(w.out.Grow(size), size), w.params.version, head))
	if shared != nil {
		w.addSharedLocked(shared.Payload, &shared.sharedBytes)
	}
	w.report.publishWritten(p, topic)
	if p.Topic, p.TopicAlias = topic, 0; p.Content != nil {
		w.out.AddContent(p.Content, p.ContentSize)
	}
}
