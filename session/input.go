package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// inputCopies is how often a large packet counts: as itself, as a command, in a Raft entry and in the log's cache.
	inputCopies = 4
	// slowInput is how long a packet may take to arrive before it has to give way to others.
	slowInput = 250 * time.Millisecond
)

// errNoRoom ends a connection whose packet had to leave the memory, and was then discarded.
var errNoRoom = errors.New("the node has neither memory nor disk space for a large packet")

// inputBuffer holds a packet of medium size. Those can be so frequent that allocating them would be slow.
type inputBuffer [inputCopies * mqtt.StageFrom]byte

var inputBuffers = sync.Pool{New: func() any { return new(inputBuffer) }}

// largePacket is the reservation of one packet in the ledger's account of input, and holds its bytes. It implements
// mqtt.Stage. DESIGN.md describes the rules.
type largePacket struct {
	mqtt.Large
	conn *Conn
	// turn is a semaphore for the fields below, which the reader shares with the timer. A mutex cannot be held across I/O.
	turn     chan struct{}
	timer    *time.Timer // nil unless the packet is arriving
	deferred bool        // there was no disk space when it first had to give way
	reserved int
	buf      []byte
	pooled   *inputBuffer // of buf, or nil
	file     Spool        // has the bytes while nothing is reserved; nil if there is no room for them
	rateWait func() bool  // the wait for the rate limits, if that follows the packet's arrival
}

func newLargePacket(c *Conn, p mqtt.Large) *largePacket {
	return &largePacket{Large: p, conn: c, turn: make(chan struct{}, 1)}
}

func (l *largePacket) pool() *resource.Pool { return l.conn.srv.cfg.Ledger.Input.For(l.Size) }

func (l *largePacket) lock()   { l.turn <- struct{}{} }
func (l *largePacket) unlock() { <-l.turn }

// stager is a Conn as the mqtt.Stager of its codec.
type stager Conn

// Stage implements mqtt.Stager. A publish first passes the waits that can be long, so that it holds no memory in them.
func (s *stager) Stage(p mqtt.Large) (mqtt.Stage, error) {
	c := (*Conn)(s)
	l := newLargePacket(c, p)
	if p.Type == mqtt.TypePublish && c.params.ref.Epoch != 0 {
		rateWait := l.pace()
		if interval := c.params.hiddenPingInterval(); rateWait != nil && p.QoS == 0 && interval > 0 {
			rateWait = l.awaitBriefly(rateWait, interval)
		}
		if rateWait != nil && l.receiveFirst() {
			l.rateWait = rateWait
			return l, nil
		}
		if err := l.awaitLimits(rateWait); err != nil {
			return nil, err
		}
	}
	if p.Kept == 0 { // it arrives in a file, and needs memory only afterwards
		return l, nil
	}
	if err := l.reserve(); err != nil {
		return nil, err
	}
	l.lock()
	defer l.unlock()
	l.timer = time.AfterFunc(slowInput, l.giveWay)
	return l, nil
}

// pace charges the packet to the rate limits, and returns the wait for them, or nil.
func (l *largePacket) pace() func() bool {
	in := &l.conn.inbound
	client, tenant := in.paceClient(l.Size), in.paceTenant(l.Size)
	if client == nil && tenant == nil {
		return nil
	}
	return func() bool { return (client == nil || client()) && (tenant == nil || tenant()) }
}

// awaitBriefly waits for at most limit, and returns the rest of the wait, or nil.
func (l *largePacket) awaitBriefly(wait func() bool, limit time.Duration) (rest func() bool) {
	over := make(chan bool, 1)
	go func() { over <- wait() }()
	_ = l.await(func(context.Context) error { // a closing connection ends the wait, and fails in the next step
		select {
		case <-over:
		case <-time.After(limit):
			rest = func() bool { return <-over }
		}
		return nil
	})
	return rest
}

// receiveFirst reports whether a publish arrives in a file before a long wait for a rate limit, and creates that file. A
// QoS 0 publisher gets no unrequested PINGRESP, so the reader has to reach its PINGREQ.
func (l *largePacket) receiveFirst() bool {
	if l.QoS > 0 || l.conn.params.hiddenPingInterval() == 0 {
		return false
	}
	if l.Kept == 0 {
		return true
	}
	if file := l.conn.srv.cfg.spoolFor(nil, l.Kept); file != nil && !isLost(file) {
		l.file = file
	}
	return l.file != nil
}

// awaitLimits calls rateWait unless that is nil, and waits while the node's memory is above its high watermark.
func (l *largePacket) awaitLimits(rateWait func() bool) error {
	in := &l.conn.inbound
	if rateWait != nil {
		if err := l.await(func(ctx context.Context) error { rateWait(); return ctx.Err() }); err != nil {
			return err
		}
	}
	if in.cfg.MemoryWait != nil {
		if wait := in.cfg.MemoryWait(); wait != nil {
			return l.await(wait)
		}
	}
	return nil
}

// reserve waits for the packet's memory, and allocates its buffer. A spooled payload passes through memory in parts, so
// it counts like the largest one that is not spooled.
func (l *largePacket) reserve() error {
	input, bytes := l.pool(), inputCopies*max(l.Kept, min(l.Size, command.LargePayload))
	if !input.TryAcquire(bytes) {
		if err := l.await(func(ctx context.Context) error { return input.Acquire(ctx, bytes) }); err != nil {
			return err
		}
	}
	if l.reserved = bytes; l.Kept > 0 && l.Kept <= len(inputBuffer{}) {
		l.pooled = inputBuffers.Get().(*inputBuffer)
		l.buf = l.pooled[:0]
	} else {
		l.buf = make([]byte, 0, l.Kept)
	}
	return nil
}

func (l *largePacket) await(wait func(context.Context) error) error {
	pingEvery := l.conn.params.hiddenPingInterval()
	if l.Type == mqtt.TypePublish && l.QoS == 0 {
		l.conn.inbound.beginQoS0Burst()
		pingEvery = 0 // the client may have closed its socket, which a write would reset, with the rest of the packet
	}
	return l.conn.awaitUnread(wait, pingEvery)
}

// giveWay moves a packet that is still arriving to a file if others need its memory.
func (l *largePacket) giveWay() {
	defer l.conn.deps.guard("input")
	l.lock()
	defer l.unlock()
	cfg := &l.conn.srv.cfg
	if l.timer == nil {
		return
	}
	if !l.pool().Full() {
		l.timer.Reset(slowInput)
		return
	}
	file := cfg.spoolFor(l.buf, l.Kept)
	if (file == nil || isLost(file)) && !l.deferred { // a sender that is merely slow can still finish
		l.deferred = true
		l.timer.Reset(cfg.WriteTimeout)
		return
	}
	l.file = file
	l.free()
}

// spoolFor returns a temporary file of size bytes that begins with b, or nil.
func (c *Config) spoolFor(b []byte, size int) Spool {
	if c.Spool == nil {
		return nil
	}
	content, err := c.Spool()
	if err != nil {
		return nil
	}
	if r, ok := content.(mqtt.Reserver); ok {
		r.Reserve(size)
	}
	if _, err := content.Write(b); err != nil {
		return nil
	}
	return content
}

// Add implements mqtt.Stage.
func (l *largePacket) Add(b []byte) {
	l.lock()
	defer l.unlock()
	if l.reserved > 0 {
		l.buf = append(l.buf, b...)
	} else if l.file != nil {
		if _, err := l.file.Write(b); err != nil {
			l.file = nil
		}
	}
}

// stopTimer leaves the packet to the reader alone.
func (l *largePacket) stopTimer() {
	l.lock()
	defer l.unlock()
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
}

// End implements mqtt.Stage. A packet that has arrived in a file waits for memory now.
func (l *largePacket) End() ([]byte, error) {
	if l.stopTimer(); l.reserved > 0 {
		return l.buf, nil
	}
	in := &l.conn.inbound
	if in.life.isEnding() {
		return nil, errStopped
	}
	if rateWait := l.rateWait; rateWait != nil {
		l.rateWait = nil
		if in.beginQoS0Burst(); !l.conn.throttleInPacket(rateWait) {
			return nil, errStopped
		}
		if err := l.awaitLimits(nil); err != nil {
			return nil, err
		}
	}
	if err := l.reserve(); err != nil {
		return nil, err
	}
	if l.Kept > 0 && !l.load() {
		if l.free(); l.Type == mqtt.TypePublish && l.QoS > 0 { // the teardown counts QoS 0
			in.report.publishFailed(refusedDiskLow)
		}
		in.end(causeOf(closeBackend, errNoRoom.Error()))
		return nil, errNoRoom
	}
	return l.buf, nil
}

// load reads the bytes back from the file, and reports whether they are complete.
func (l *largePacket) load() bool {
	if l.file == nil {
		return false
	}
	n, _ := l.file.ReadAt(l.buf[:l.Kept], 0)
	l.buf, l.file = l.buf[:n], nil
	return n == l.Kept
}

// Close implements mqtt.Stage.
func (l *largePacket) Close() {
	l.stopTimer()
	l.free()
}

func (l *largePacket) free() {
	if l.pooled != nil {
		inputBuffers.Put(l.pooled)
	}
	l.pool().Release(l.reserved)
	l.reserved, l.buf, l.pooled = 0, nil, nil
}

// untilOutcome keeps the memory for the copies of a publish reserved until done is called, unless done is nil. It
// also returns the context in which the backend gets the publish.
func (l *largePacket) untilOutcome(done func(Outcome)) (context.Context, func(Outcome)) {
	ctx := resource.WithReservation(l.conn.life.ctx, l.pool())
	if done == nil {
		return ctx, nil
	}
	input, copies := l.pool(), l.reserved/inputCopies*(inputCopies-1)
	l.reserved -= copies
	return ctx, func(o Outcome) {
		input.Release(copies)
		done(o)
	}
}

// endPacket releases the memory of a large packet that has been handled.
func (c *Conn) endPacket() {
	if c.reader.codec.Stage() != nil {
		c.inbound.forgetMessage()
		c.reader.codec.Release()
	}
}
