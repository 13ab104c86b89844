package session

import (
	"context"
	"crypto/tls"
	"errors"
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
	if err := s.DevicesAvailable(); err != nil {
		return errors.Join(ErrUnavailable, err)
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
	if code, label := s.admitUnconnected(params, &packet, size); code.Failed() {
		s.m.refused.WithLabelValues(label).Inc()
		rp.recordRefusedPublish(&packet, code, label)
		return ErrRefused(code, recording.Explain(label))
	}
	s.topics.Count(params.ident.Tenant, packet.Topic, size)
	s.be.Publisher.Publish(ctx, params.ident.Tenant, &command.Message{
		Topic: packet.Topic, Payload: p.Payload, Retain: p.Retain, PublishedAt: s.cfg.Clock().UnixMilli(), Username: params.ident.Username,
	}, nil)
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

// admitUnconnected returns Success, or the code and the label of a refusal.
func (s *Server) admitUnconnected(params *connParams, p *mqtt.Publish, size int) (code mqtt.ReasonCode, label string) {
	limits := new([command.LimitCount]uint64)
	pacer, _ := s.cfg.Quotas.(Pacer)
	if pacer != nil {
		limits = pacer.TenantLimits(params.ident.Tenant)
	}
	messageRate := lower(s.cfg.ClientMessages, limits[command.ClientMessages])
	byteRate := lower(s.cfg.ClientBytes, limits[command.ClientBytes])
	switch {
	case checkTopicName(params.lim, string(p.Topic)) != nil, router.UnsupportedTopic(p.Topic) != nil:
		return mqtt.TopicNameInvalid, refusalLabel(mqtt.TopicNameInvalid)
	case float64(size) > lower(float64(params.lim.MaxPacketSize), limits[command.ClientPacketSize]):
		return mqtt.PacketTooLarge, dropNames[dropTooLarge]
	case p.Retain && !params.lim.RetainAvailable:
		return mqtt.RetainNotSupported, refusalLabel(mqtt.RetainNotSupported)
	case !s.MayPublish(&params.ident, p.Topic, 0, p.Retain):
		return mqtt.NotAuthorized, refusalLabel(mqtt.NotAuthorized)
	case !s.unconnected.take(&params.ident, size, messageRate, byteRate, s.now()):
		return mqtt.QuotaExceeded, recording.ClientRate
	case pacer != nil && !pacer.Allow(params.ident.Tenant, size):
		return mqtt.QuotaExceeded, recording.TenantRate
	}
	return mqtt.Success, ""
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
