package session

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// droppedProperty is the user property of a CONNACK that says how many messages the session lost because its
// inbox was full, since the client was last told.
const droppedProperty = "messages-dropped"

// connectRequest returns what a CONNECT asks of the cluster.
func (c *Conn) connectRequest(cn *mqtt.Connect) ConnectRequest {
	s := c.srv
	req := ConnectRequest{
		Key:   command.SessionKey{Tenant: c.params.ident.Tenant, ClientID: c.params.ident.ClientID},
		Token: randomToken(), CleanStart: cn.CleanStart, ExpiryS: c.params.expiry(cn),
		ReceiveMax: cn.ReceiveMaximum, Version: cn.Version, Username: c.params.ident.Username,
		ConnectedAt: s.cfg.Clock().UnixMilli(), SameUser: s.verifies, MaxPacket: c.params.maxPacket,
		SeparateCopies: c.params.separate,
	}
	if req.ReceiveMax == 0 {
		req.ReceiveMax = 65535
	}
	if cn.Version != mqtt.V5 && c.params.lim.MaxInflight != 0 {
		req.ReceiveMax, req.ShareWindow = c.params.lim.MaxInflight, c.params.lim.MaxInflight
	} else if req.ReceiveMax < 65535 {
		req.ShareWindow = min(c.params.lim.MaxInflight, req.ReceiveMax)
	}
	if cn.Will != nil {
		req.Will = c.params.will(cn.Will)
	}
	c.params.meta.device.request(c, &req)
	return req
}

func randomToken() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:])
	return binary.LittleEndian.Uint64(b[:])
}

// attach asks the cluster for the session and makes this its live connection.
func (c *Conn) attach(cn *mqtt.Connect, ack *mqtt.Connack, arrival Arrival) error {
	s := c.srv
	ctx, cancel := context.WithTimeout(c.life.ctx, s.cfg.BackendTimeout)
	defer cancel()
	req := c.connectRequest(cn)
	req.Arrival = arrival
	s.reg.begin(req.Key)
	settled := c.yieldPlace()
	at, err := s.be.Sessions.Connect(ctx, req)
	settled()
	if err != nil {
		s.reg.abandon(req.Key)
		return err
	}
	if d := c.params.meta.device; d != nil {
		d.attached(c, &at)
	}
	if at.Device != nil && at.Device.Asleep {
		s.reg.abandon(req.Key)
		c.serveEmptyWake(ack)
		return nil
	}
	c.params.ref, c.params.incarnation, c.params.gate = at.Ref, at.Incarnation, at.Gate
	c.params.expiryS = req.ExpiryS
	if req.ExpiryS != 0 && at.ExpiryS != 0 {
		c.params.expiryS = at.ExpiryS
	}
	c.params.durable = at.Durable
	c.params.connectedAt, c.params.attachedAt = req.ConnectedAt, s.now()
	if cn.Version == mqtt.V5 && c.params.expiryS != cn.SessionExpiry {
		ack.HasSessionExpiry, ack.SessionExpiry = true, c.params.expiryS
	}
	ack.SessionPresent = at.Present
	if at.Dropped > 0 {
		ack.UserProps = append(ack.UserProps, mqtt.UserProperty{Key: droppedProperty, Value: strconv.FormatUint(at.Dropped, 10)})
	}
	c.greet(cn, &at, ack, req.ReceiveMax)

	c.takeFilters()
	defer c.releaseFilters()
	if !s.reg.replace(c) {
		return nil
	}
	rights, err := c.rightsFor(ctx, at.Subs)
	if err != nil {
		c.life.close(causeOfError(err, "the latest ACL rules are not available"))
		return nil
	}
	if bar := rights.Bar(&c.params.ident); bar != NoBar {
		why := bar.cause()
		why.hasExpiry = !at.Present // a session that this CONNECT has made must not outlive a removed user
		c.life.close(why)
		return nil
	}
	if err := c.restore(ctx, &at, rights); err != nil {
		c.life.close(causeOfError(err, "the subscriptions of the session could not be updated"))
		return nil
	}
	s.live.Add(1)
	c.established()
	c.report.connected(&at)
	if cn.Version == mqtt.V5 && !cn.CleanStart && cn.SessionExpiry == 0 && c.params.isBridge(cn) {
		c.report.hint(hintBridgeExpiry)
	}
	c.begin()
	return nil
}

// greet prepares the components for the session, and holds the CONNACK in the outbox until the session is routable.
func (c *Conn) greet(cn *mqtt.Connect, at *Attached, ack *mqtt.Connack, receiveMax uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scheduler.attachLocked(at)
	c.inbound.attachLocked(at.AwaitingRelease, at.Fingerprints...)
	c.sender.attachLocked(receiveMax)
	for _, id := range at.PacketIDs {
		c.sender.win.UsePacketID(id>>16, uint16(id))
	}
	// Each new inbox counts from 1, and a worker may still acknowledge the jobs of its last session.
	seed := uint64(at.PacketIDSeed)
	if !at.Durable && !at.Present && c.params.meta.device == nil {
		seed = at.Ref.Epoch
	}
	c.sender.win.ShiftInboxIDs(seed * epochStride)
	if cn.Version != mqtt.V5 && c.params.isBridge(cn) {
		c.sender.win.LimitQoS2(bridgeQoS2)
	}
	c.writer.attachLocked(cn.TopicAliasMaximum)
	if c.life.isClosing() {
		return
	}
	c.life.advanceLocked(connackHeld)
	if !c.params.fits(ack) { // what the client can do without goes first
		ack.ResponseInfo = ""
	}
	if !c.params.fits(ack) { // v5:MQTT-3.2.2-20
		ack.UserProps = nil
	}
	c.writer.appendLocked(ack)
}

// restore makes the subscriptions of a resumed session known to the fan-out.
// Those that the rules do not allow any more are suspended.
func (c *Conn) restore(ctx context.Context, at *Attached, rights *enforced) error {
	if err := c.mergeReaders(ctx, at); err != nil {
		return err
	}
	var change filterChange
	var old []command.Subscription
	for i := range at.Subs {
		sub := &at.Subs[i]
		if outdated(sub.Filter) || lacksCursor(sub) {
			old = append(old, *sub)
			continue
		}
		switch allowed := c.mayResume(rights, sub.Filter, sub.QoS); {
		case sub.SuspendedAt != 0:
			c.scheduler.beginSuspension(sub)
		case allowed:
			c.addLocal(sub, false)
		default:
			change.suspend = append(change.suspend, sub.Filter)
		}
	}
	c.mu.Lock()
	c.reviewSuspendedLocked(rights, &change)
	c.mu.Unlock()
	if err := c.changeFilters(ctx, &change); err != nil {
		return err
	}
	if len(old) > 0 {
		if err := c.upgradeFilters(ctx, old, rights); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.review.passed = rights
	c.scheduleLapseLocked()
	c.scheduler.resumeReplaysLocked(at, &c.filters)
	return nil
}

// begin releases the CONNACK and starts delivery.
func (c *Conn) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.isClosing() {
		return
	}
	if p := c.params.ident.permits; p != nil {
		p.unblockedAt.Store(c.srv.now())
	}
	c.life.advanceLocked(connackQueued)
	c.writer.flushLocked()
	c.life.expireGrantLocked(c.params.ident.Grant, &c.inbound)
	c.scheduler.startStreamsLocked()
	if c.scheduler.inbox.exists {
		c.scheduler.wakeLocked()
	}
	if c.params.keepAliveTimeout() > 0 {
		c.srv.wheel.Add(&c.keepAlive, c.params.keepAliveTimeout(), &c.life)
	}
}
