package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// UnconnectedPublish is an MQTT-SN publish with QoS -1, whose sender has no connection and no client ID.
type UnconnectedPublish struct {
	// PredefinedID names the topic if Topic is empty.
	PredefinedID uint16
	Topic        string
	Payload      []byte
	Retain       bool
	// TLS is the result of the sender's DTLS handshake with certificates, or nil.
	TLS *tls.ConnectionState
}

// PublishUnconnected publishes a message with QoS 0 for the user that meta logs in as. Bans, the ACL, limits
// and quotas apply as on a connection, and the rate limits of a client apply to the sender's IP address. It
// blocks while a lane is full, for Config.BackendTimeout at most. An error means that the message was dropped.
func (s *Server) PublishUnconnected(ctx context.Context, meta Meta, p UnconnectedPublish) error {
	if s.refusing() {
		return ErrUnavailable
	}
	if s.cfg.Lack != nil {
		if err := s.cfg.Lack(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.BackendTimeout)
	defer cancel()
	params := &connParams{meta: meta, lim: s.limits.Load(), version: mqtt.V5}
	rp, cr := &reporter{node: &s.node, params: params}, params.credentials(&s.cfg)
	cr.TLS = p.TLS
	verify := func() (Principal, error) { return s.cfg.Authenticator.Authenticate(ctx, cr) }
	if err := s.authenticate(&params.ident, &mqtt.Connect{Version: mqtt.V5}, cr, verify); err != nil {
		s.rejectUnconnected(rp, err)
		return err
	}
	rp.publishReceived(0)
	if p.Topic == "" {
		p.Topic, _ = s.PredefinedTopic(params.ident.Tenant, "", p.PredefinedID)
	}
	packet := mqtt.Publish{Topic: []byte(p.Topic), Payload: p.Payload, Retain: p.Retain}
	size := mqtt.PublishSize(mqtt.V5, &packet)
	var m command.Message
	s.fillMessage(&m, params, &packet)
	r := s.admitUnconnected(params, &packet, size)
	if r == nil && router.IsDelayed(m.Topic) {
		var err error
		if r, err = s.prepareDelayed(ctx, params.ident.Tenant, m.Topic); err != nil {
			rp.publishFailed(refusedNoLeader)
			return err
		}
	}
	if r != nil {
		rp.publishRefused(&m, r)
		return ErrRefused(r.code, recording.Explain(cmp.Or(r.label, refusalLabel(r.code))))
	}
	rp.publishAdmitted(&m, size)
	s.be.Publisher.Publish(ctx, params.ident.Tenant, &m, nil)
	return nil
}

// rejectUnconnected counts a refused login, and reports it within the limits of its address and its tenant. Every
// datagram is a login, which neither the connect rate nor a delay slows down.
func (s *Server) rejectUnconnected(rp *reporter, err error) {
	label, now := rejectLabel(err), s.now()
	addr := rp.params.ident.Addr.As16()
	if s.unconnected.refusals.take(xxhash.Sum64(addr[:]), now, eventsPerClient) &&
		s.ev.tenants.take(xxhash.Sum64String(string(evRejected)+rp.params.ident.Tenant), now, eventsPerTenant) {
		rp.connectRefused(label, err)
		return
	}
	rp.turnedAway(label)
}

// admitUnconnected adds to checkPublish what the codec and backpressure enforce on a connection.
func (s *Server) admitUnconnected(params *connParams, p *mqtt.Publish, size int) *refusal {
	if checkTopicName(params.lim, string(p.Topic)) != nil {
		return &refusal{code: mqtt.TopicNameInvalid}
	}
	if r := s.checkPublish(params, p); r != nil {
		return r
	}
	limits := new([command.LimitCount]uint64)
	quotas := s.cfg.Quotas
	if quotas != nil {
		limits = quotas.TenantLimits(params.ident.Tenant)
	}
	messageRate := lower(s.cfg.ClientMessages, limits[command.ClientMessages])
	byteRate := lower(s.cfg.ClientBytes, limits[command.ClientBytes])
	switch {
	case float64(size) > lower(float64(params.lim.MaxPacketSize), limits[command.ClientPacketSize]):
		return &refusal{code: mqtt.PacketTooLarge, label: dropNames[dropTooLarge]}
	case !s.unconnected.take(&params.ident, size, messageRate, byteRate, s.now()):
		return &refusal{code: mqtt.QuotaExceeded, label: recording.ClientRate}
	case quotas != nil && !quotas.Allow(params.ident.Tenant, size):
		return &refusal{code: mqtt.QuotaExceeded, label: recording.TenantRate}
	}
	return nil
}

// unconnectedSenders is the number of buckets in unconnectedRates.
const unconnectedSenders = 4096

// unconnectedRates applies the rate limits of a client to senders without a connection. The table has a fixed
// size, because source addresses can be forged. Senders whose hashes collide share their limit.
type unconnectedRates struct {
	refusals eventBudget // of the reports of refused logins, by address

	mu      sync.Mutex
	seed    maphash.Seed
	senders []senderRate // guarded by mu; nil until a limit first applies
}

type senderRate struct{ messages, bytes bucket }

// take reports whether a sender is within its rates, of which 0 is no limit. A datagram cannot be slowed down
// by backpressure, so the caller drops what exceeds them, and that costs the sender nothing.
func (u *unconnectedRates) take(id *Identity, size int, messageRate, byteRate float64, now int64) bool {
	if messageRate == 0 && byteRate == 0 {
		return true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.senders == nil {
		u.seed, u.senders = maphash.MakeSeed(), make([]senderRate, unconnectedSenders)
	}
	type sender struct {
		tenant string
		addr   netip.Addr
	}
	slot := &u.senders[maphash.Comparable(u.seed, sender{id.Tenant, id.Addr})%unconnectedSenders]
	next := *slot
	now += int64(time.Second) // so that an unused bucket is full even in the server's first second
	if messageRate > 0 && next.messages.take(1, messageRate, now) > 0 {
		return false
	}
	if byteRate > 0 && next.bytes.take(float64(size), byteRate, now) > 0 {
		return false
	}
	*slot = next
	return true
}
