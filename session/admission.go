package session

import (
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// turnCost is how many buffered publishes a connection may start each time that it is admitted. Their
	// acknowledgements then share a write.
	turnCost = 16
	// workPerCost converts the size of a publish to its cost in admission control, and deliveriesPerCost its receivers. At
	// its floor, the window of a node thus has half as many deliveries as the budget of one connection.
	workPerCost, deliveriesPerCost = 4 << 10, 40
	// filtersPerCost is how many further filters cost as much as the first one of a SUBSCRIBE.
	filtersPerCost = 4
	// QoS 0 publishers take turns on the CPU from pacedBacklog unread publishes on. A large one counts once per pacedBytes.
	pacedBacklog, pacedBytes = 8, 512
	// shortBurst is the backlog of retained QoS 0 publishes that need not wait once their client has disconnected. It
	// may reconnect at once, and a takeover discards unread publishes.
	shortBurst = 20
)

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

// awaitTurn waits for the admission of a packet, and answers pings meanwhile. It has no timeout, because overload must
// not close a connection. It returns false if the connection is closing.
func (c *Conn) awaitTurn(class admission.Class, cost int, qos0 bool) bool {
	in := &c.inbound
	ctx, skip := context.WithCancel(c.life.ctx)
	defer skip()
	pause := aheadAfter
	if qos0 {
		in.beginQoS0Burst()
		pause = 0 // a disconnect ends this wait
	}
	var ahead lookahead
	ahead.scan(&c.reader)
	waiter, began := in.cfg.Admission.Enqueue(class, c.params.ident.Tenant, c.demand(class, cost, ahead)), in.now()
	c.throttleWatching(func() bool {
		in.turn, _ = waiter.Wait(ctx)
		return true
	}, func(ahead lookahead) {
		d := c.demand(class, cost, ahead)
		if waiter.Update(d); qos0 && ahead.ended && d.Backlog <= shortBurst {
			skip()
		}
	}, pause)
	if qos0 && in.turn.Empty() {
		in.turn = in.cfg.Admission.Split(&in.turn, shortBurst)
	}
	if lost := c.life.lost.Load(); lost != 0 { // the wait does not count toward lostReadTimeout
		c.life.lost.Add(in.now() - max(began, lost))
	}
	return !c.life.isEnding()
}

// demand returns what the client asks for: the cost of the waiting packet, its further input, and its work in flight.
func (c *Conn) demand(class admission.Class, cost int, ahead lookahead) admission.Demand {
	in, unread := &c.inbound, ahead.publishes+ahead.bytes/workPerCost
	d := admission.Demand{Cost: cost, Backlog: cost + unread + ahead.changes}
	if class == admission.Publish {
		d.Cost, d.Streaming = max(cost, min(cost+unread, turnCost)), in.rate.Streaming(time.Duration(in.now()))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	d.Backlog += in.acks.Len() + int(in.qos0InFlight.Load()) + int(in.budget.used)/workPerCost
	d.Deliveries = c.sender.awaitedLocked()
	return d
}

// tryTurn reports whether work is admitted without a wait.
func (in *inbound) tryTurn(class admission.Class, cost int) (ok bool) {
	in.turn, ok = in.cfg.Admission.TryAcquire(class, cost)
	return ok
}

// endTurn returns the admitted work that the reader has finished or not used.
func (in *inbound) endTurn() { in.cfg.Admission.Release(&in.turn) }

// changeSubscriptions handles a SUBSCRIBE or an UNSUBSCRIBE once it is admitted.
func (c *Conn) changeSubscriptions(filters int, handle func() bool) bool {
	in, cost := &c.inbound, 1+(filters-1)/filtersPerCost
	in.endTurn()
	defer in.endTurn()
	return (in.tryTurn(admission.Subscribe, cost) || c.awaitTurn(admission.Subscribe, cost, false)) && c.aside(handle)
}

// chargeFilters replaces the cost of an admitted subscription change when further packets have joined it.
func (in *inbound) chargeFilters(filters int) {
	charged := in.cfg.Admission.Split(&in.turn, 1+(filters-1)/filtersPerCost)
	in.endTurn()
	in.turn = charged
}

// admitPublish waits for the connection's next turn, if it has used up the last one.
func (c *Conn) admitPublish(p *mqtt.Publish, size int) bool {
	in := &c.inbound
	if p.QoS == 0 && !in.viaShard(p) {
		c.paceQoS0(size)
		return true
	}
	if !in.turn.Empty() || in.cfg.Admission == nil {
		return true
	}
	in.msg.Topic, in.msg.QoS, in.msg.ViaShard = p.Topic, p.QoS, p.QoS == 0
	cost := in.workOf(&in.msg, size).cost()
	return in.tryTurn(admission.Publish, max(cost, turnCost*bit(c.reader.hasInput()))) || c.awaitTurn(admission.Publish, cost, p.QoS == 0)
}

// paceQoS0 makes a client with a backlog share the CPU.
func (c *Conn) paceQoS0(size int) {
	in, backlog := &c.inbound, (c.reader.codec.Buffered()+len(c.reader.early))/min(size, pacedBytes)
	if size > mqtt.StageFrom { // nothing is buffered behind it
		backlog = max(backlog, pacedBacklog)
	}
	if backlog >= pacedBacklog && time.Duration(uint32(in.now()/1e3)-in.pacedAt)*time.Microsecond > admission.PaceInterval {
		in.cfg.Admission.PaceClient(c.params.ident.Tenant, backlog)
		in.pacedAt = uint32(in.now() / 1e3)
	}
}

// takeTicket moves the cost of a publish from the connection's turn to a ticket that lasts until its outcome.
func (in *inbound) takeTicket(work publishWork, now int64) admission.Ticket {
	in.rate.Add(time.Duration(now))
	return in.cfg.Admission.Split(&in.turn, work.cost())
}
