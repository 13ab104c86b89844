package sn

import (
	"errors"
	"runtime/debug"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// queuedDatagrams limits the packets of one peer that wait for their turn. Further ones are dropped.
const queuedDatagrams = 16

// device is the entry of a peer in the gateway's table. It exists while the peer has a connection, or packets
// that wait.
//
// At most one goroutine runs a device at a time: the one that has set running. It owns conn and all that conn
// refers to, and nothing that it does blocks.
type device struct {
	g *Gateway
	peer

	conn    *conn // nil if the peer has no connection
	timer   *time.Timer
	timerAt time.Duration

	mu      sync.Mutex
	packets []mqttsn.Packet
	tasks   []func() // the results of calls to the server, and orders to end
	poked   bool     // the pipe has changed, or the timer has fired
	running bool     // stays set once the entry is removed
}

// enqueue queues a packet. It returns true if the caller must run the device.
func (d *device) enqueue(p mqttsn.Packet) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.packets) >= queuedDatagrams {
		d.g.port.Drop(dropQueueFull)
		return false
	}
	d.packets = append(d.packets, p)
	idle := !d.running
	d.running = true
	return idle
}

// post makes the device run task, unless its entry has been removed.
func (d *device) post(task func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.tasks = append(d.tasks, task)
	d.startLocked()
}

// poke makes the device look at its pipe and its deadlines.
func (d *device) poke() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.poked = true
	d.startLocked()
}

func (d *device) startLocked() {
	if !d.running {
		d.running = true
		go d.run()
	}
}

// stop ends the connection, and discards the packets that could open another.
func (d *device) stop(why error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.packets = nil
	d.tasks = append(d.tasks, func() {
		c := d.conn
		if c == nil {
			return
		}
		if errors.Is(why, errListenerClosed) && c.phase == connected && !c.wake {
			c.pull() // the server's last acknowledgements
			c.notifyClosed()
		}
		c.end(why)
	})
	d.startLocked()
}

// runOnce handles one packet on the socket's reader, and leaves further work to a goroutine. A burst of
// datagrams would otherwise overflow the queue before that goroutine has started.
func (d *device) runOnce() {
	if d.step(); d.again() {
		go d.run()
	}
}

func (d *device) run() {
	for d.step(); d.again(); {
		d.step()
	}
}

// step handles the tasks and one packet, and then does whatever has become possible.
func (d *device) step() {
	defer d.guard()
	tasks, p := d.take()
	for _, task := range tasks {
		task()
	}
	if p != nil {
		d.handle(p)
	}
	if d.conn != nil {
		d.conn.advance()
	}
}

func (d *device) take() (tasks []func(), p mqttsn.Packet) {
	d.mu.Lock()
	defer d.mu.Unlock()
	tasks, d.tasks, d.poked = d.tasks, nil, false
	if len(d.packets) > 0 {
		p = d.packets[0]
		d.packets = shift(d.packets)
	}
	return tasks, p
}

// shift removes the first element of a queue. An empty queue keeps no memory.
func shift[E any](queue []E) []E {
	if clear(queue[:1]); len(queue) == 1 {
		return nil
	}
	return queue[1:]
}

func (d *device) handle(p mqttsn.Packet) {
	if d.conn != nil {
		d.conn.handle(p)
	} else {
		d.handleUnknown(p)
	}
}

// guard turns a panic into the end of this device's connection alone.
func (d *device) guard() {
	v := recover()
	if v == nil {
		return
	}
	d.g.port.Logger().Error("panic while serving an MQTT-SN device; closing its connection",
		zap.Stringer("peer", d.link.Remote()), zap.Any("panic", v), zap.ByteString("stack", debug.Stack()))
	if d.conn != nil {
		d.conn.end(errInternal)
	}
}

// again reports whether the device has more work. If not, the caller no longer runs it, and an entry without a
// connection is removed.
func (d *device) again() bool {
	d.setTimer()
	unused := d.conn == nil
	if unused {
		d.g.mu.Lock()
		defer d.g.mu.Unlock()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.poked || len(d.tasks) > 0 || len(d.packets) > 0:
		return true
	case unused:
		d.g.removeLocked(d)
	default:
		d.running = false
	}
	return false
}

// setTimer makes the timer fire at the connection's next deadline.
func (d *device) setTimer() {
	var at time.Duration
	if d.conn != nil {
		at = d.conn.nextDeadline()
	}
	switch {
	case at == d.timerAt:
	case at == 0:
		d.timer.Stop()
		d.timer = nil
	case d.timer == nil:
		d.timer = time.AfterFunc(at-d.g.now(), d.poke)
	default:
		d.timer.Reset(at - d.g.now())
	}
	d.timerAt = at
}
