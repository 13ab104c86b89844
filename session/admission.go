package session

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/admission"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// turnCost is how many buffered publishes a connection may start each time that it is admitted. Their
	// acknowledgements then share a write.
	turnCost = 16
	// workPerCost converts the work of a publish to its cost in admission control.
	workPerCost = 4 << 10
	// deliveryCheck is how often a waiting busy publisher checks whether it owes acknowledgements.
	deliveryCheck = 250 * time.Millisecond
)

func costOf(work int32) int { return 1 + int(work)/workPerCost }

// errOverloaded closes a connection without a CONNACK, so that its client retries.
var errOverloaded = ErrRefused(mqtt.ServerBusy, "the node is overloaded")

// admitConnect waits until the node may start the login and the commit of a CONNECT.
func (c *Conn) admitConnect(cn *mqtt.Connect, arrival *Arrival) (err error) {
	cfg, ok := &c.srv.cfg, false
	if c.inbound.turn, ok = cfg.Admission.TryAcquire(admission.Connect, 1); ok {
		return nil
	}
	key := c.claimedKey(cn)
	c.noteArrival(key, arrival)
	limit := cfg.BackendTimeout
	if cfg.Admission.Shedding() {
		limit = admission.ShortWait
	}
	ctx, cancel := context.WithTimeout(c.life.ctx, limit)
	defer cancel()
	c.inbound.turn, err = cfg.Admission.Acquire(ctx, admission.Connect, key.Tenant, 1)
	gaveUp := c.reader.abandoned()
	if gaveUp {
		cfg.Admission.GaveUp()
	}
	if gaveUp || err != nil {
		return errOverloaded
	}
	return c.hold(cn, arrival) // the node may have begun to drain
}

// claimedTenant returns the tenant that a CONNECT names. The client has not proved it yet.
func (c *Conn) claimedTenant(cn *mqtt.Connect) string {
	a, ok := c.srv.cfg.Authenticator.(interface{ TenantOf(*Credentials) string })
	if !ok {
		return ""
	}
	cr := c.credentials()
	cr.Username, cr.HasUsername = cn.Username, cn.HasUsername
	return a.TenantOf(cr)
}

// awaitTurn waits for admission, and answers pings meanwhile. It has no timeout, because overload must not close a
// connection. It returns false if the connection is closing.
func (c *Conn) awaitTurn(class admission.Class, cost int) (ok bool) {
	in := &c.inbound
	if in.turn, ok = in.cfg.Admission.TryAcquire(class, cost); ok {
		return true
	}
	if class == admission.BusyPublish && c.owesAcks() {
		return c.awaitTurn(admission.Publish, cost)
	}
	ctx, cancel := context.WithCancel(c.life.ctx)
	defer cancel()
	if class == admission.BusyPublish {
		c.cancelWhenAcksAreOwed(ctx, cancel)
	}
	began := in.now()
	c.reader.overloaded = true
	ok = c.throttle(func() bool {
		var err error
		in.turn, err = in.cfg.Admission.Acquire(ctx, class, c.params.ident.Tenant, cost)
		return err == nil
	})
	c.reader.overloaded = false
	in.rate.Waited(time.Duration(in.now()), c.reader.codec.CountAhead(mqtt.TypePublish, c.reader.early))
	if lost := c.life.lost.Load(); lost != 0 { // the wait does not count toward lostReadTimeout
		c.life.lost.Add(in.now() - max(began, lost))
	}
	return !c.life.isEnding() && (ok || c.awaitTurn(admission.Publish, cost))
}

// owesAcks reports whether the client has unacknowledged deliveries. Their acknowledgements follow its waiting
// publish in the same stream, so that publish gets the highest class.
func (c *Conn) owesAcks() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sender.win.Len() > 0
}

func (c *Conn) cancelWhenAcksAreOwed(ctx context.Context, cancel func()) {
	time.AfterFunc(deliveryCheck, func() {
		switch {
		case ctx.Err() != nil:
		case c.owesAcks():
			cancel()
		default:
			c.cancelWhenAcksAreOwed(ctx, cancel)
		}
	})
}

// endTurn returns the admitted work that the reader has finished or not used.
func (in *inbound) endTurn() { in.cfg.Admission.Release(&in.turn) }

// changeSubscriptions handles a SUBSCRIBE or an UNSUBSCRIBE once it is admitted.
func (c *Conn) changeSubscriptions(handle func() bool) bool {
	c.inbound.endTurn()
	defer c.inbound.endTurn()
	return c.awaitTurn(admission.Subscribe, 1) && c.aside(handle)
}

// admitPublish waits for the connection's next turn, if it has used up the last one.
func (c *Conn) admitPublish(p *mqtt.Publish, size int) bool {
	in := &c.inbound
	if p.QoS == 0 {
		if c.paceQoS0(); !in.floodsRetained(p) {
			return true
		}
	}
	if !in.turn.Empty() || in.cfg.Admission == nil {
		return true
	}
	in.msg.Topic, in.msg.QoS, in.msg.ViaShard = p.Topic, p.QoS, p.QoS == 0
	cost := costOf(in.workOf(&in.msg, size))
	if c.reader.hasInput() {
		cost = max(cost, turnCost)
	}
	return c.awaitTurn(in.rate.Class(time.Duration(in.now())), cost)
}

// floodsRetained reports whether a QoS 0 publish needs admission, because it is one of many commits. Others
// do not wait for a shard, because their client may reconnect at once, and a takeover discards unread publishes.
func (in *inbound) floodsRetained(p *mqtt.Publish) bool {
	return in.viaShard(p) && in.rate.Class(time.Duration(in.now())) == admission.BusyPublish
}

// paceQoS0 makes a busy client with buffered input share the CPU.
func (c *Conn) paceQoS0() {
	in := &c.inbound
	now := time.Duration(in.now())
	if in.rate.Add(now, 1); c.reader.hasInput() && now-in.pacedAt > admission.PaceInterval && in.rate.Class(now) == admission.BusyPublish {
		in.cfg.Admission.Pace()
		in.pacedAt = time.Duration(in.now())
	}
}

// takeTicket moves the cost of a publish from the connection's turn to a ticket that lasts until its outcome.
func (in *inbound) takeTicket(work int32, now int64) admission.Ticket {
	in.rate.Add(time.Duration(now), costOf(work))
	return in.cfg.Admission.Split(&in.turn, costOf(work))
}
