package session

import (
	"cmp"
	"context"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// NoExpiryLimit is the MaxSessionExpiry with which a session lasts as long as its client asks, or for ever.
const NoExpiryLimit = command.NeverExpires * time.Second

// Limits are what clients are told and held to. They are settings of the cluster and may
// change while the server runs: a connection keeps those that it began with, because it was
// told them. MaxSubscriptions, which no packet tells, is in force at once.
type Limits struct {
	MaxPacketSize                                   uint32
	MaxQoS                                          byte
	RetainAvailable                                 bool
	ReceiveMaximum, TopicAliasMaximum               uint16
	MaxKeepAlive, MaxSessionExpiry                  time.Duration
	MaxTopicBytes, MaxTopicLevels, MaxSubscriptions int
	// MaxInflight and TCPKeepAlive are described in Config.
	MaxInflight  uint16
	TCPKeepAlive time.Duration
	// ShareStrategy chooses among the members of a share for QoS 0. It is no limit, but changes with them, for all at once.
	ShareStrategy command.ShareStrategy
	// SlowAfter is how long a message may stay unacknowledged before its client is reported as slow. 0 means
	// never. A change applies to all connections at once.
	SlowAfter time.Duration
	// NoTopicAliases are the clients for which TopicAliasMaximum is 0.
	NoTopicAliases ClientList
	// BridgeClients are treated as mosquitto bridges even if their CONNECT does not show it.
	BridgeClients ClientList
	// CopyPerSubscription are the clients that get one copy of a message for each matching Subscription Identifier.
	CopyPerSubscription ClientList

	packet mqtt.Limits // what the codec holds a client to
}

// limits are those of the configuration.
func (c *Config) limits() Limits {
	return Limits{
		MaxPacketSize: c.MaxPacketSize, MaxQoS: c.MaxQoS, RetainAvailable: c.RetainAvailable,
		ReceiveMaximum: c.ReceiveMaximum, TopicAliasMaximum: c.TopicAliasMaximum,
		MaxKeepAlive: c.MaxKeepAlive, MaxSessionExpiry: c.MaxSessionExpiry,
		MaxTopicBytes: c.MaxTopicBytes, MaxTopicLevels: c.MaxTopicLevels, MaxSubscriptions: c.MaxSubscriptions,
		MaxInflight: c.MaxInflight, TCPKeepAlive: c.TCPKeepAlive, SlowAfter: DefaultSlowAfter,
	}
}

// SetLimits sets the limits of connections that begin from now on, and for all what is in force at once.
func (s *Server) SetLimits(l Limits) {
	l.packet = mqtt.DefaultLimits()
	l.packet.MaxPacketSize, l.packet.MaxWhole = l.MaxPacketSize, min(l.MaxPacketSize, MaxWhole)
	l.packet.MaxConnectSize, l.packet.RefuseControlCharacters = MaxConnect, s.cfg.RefuseControlCharacters
	l.packet.Spool, l.packet.SpoolFrom = s.cfg.Spool, command.LargePayload
	l.packet.MaxTopicBytes, l.packet.MaxTopicLevels = 1<<16, 1<<16 // whatever the wire carries: what is too long for us gets an answer
	l.packet.MaxFilters = cmp.Or(max(s.cfg.MaxFilters, 0), l.packet.MaxFilters)
	l.packet.MaxUserProperties = cmp.Or(max(s.cfg.MaxUserProperties, 0), l.packet.MaxUserProperties)
	l.packet.MaxPropertyBytes = cmp.Or(max(s.cfg.MaxPropertyBytes, 0), l.packet.MaxPropertyBytes)
	s.limits.Store(&l)
}

// Limits are those of connections that begin now.
func (s *Server) Limits() Limits { return *s.limits.Load() }

// ListenerConnections counts the connections with a session by the name of their port.
func (s *Server) ListenerConnections() map[string]int {
	out := map[string]int{}
	for _, c := range s.reg.all() {
		out[c.params.meta.Listener]++
	}
	return out
}

// Quotas holds clients to the limits of their tenants.
type Quotas interface {
	// Enter takes a place for a client that has logged in. Errors: *RefusedError, or that of ctx.
	Enter(ctx context.Context, id *Identity) (Seat, error)
	// Allow reports whether the tenant's rates allow a publish that comes from no connection, and counts it if they
	// do. It does not wait.
	Allow(tenant string, bytes int) bool
	// TenantLimits returns the current limits of a tenant.
	TenantLimits(tenant string) *[command.LimitCount]uint64
}

// Seat is the place of one connection in its tenant.
type Seat interface {
	// Limits are those of the tenant at this moment.
	Limits() *[command.LimitCount]uint64
	// Take takes a publish from the tenant's rates. It returns nil, or what the publisher must wait for.
	Take(bytes int) (wait func(context.Context) error)
	// Count adds publishes to the tenant's metrics.
	Count(messages, bytes int)
	// Subscribe returns how many of n new subscriptions the tenant has room for.
	Subscribe(ctx context.Context, n int) int
	// Leave frees the place.
	Leave()
}

// subscriptionRoom returns how many new filters of these packets the session and its tenant may have.
func (c *Conn) subscriptionRoom(packets []*mqtt.Subscribe) int {
	fresh := 0
	for _, p := range packets {
		for i := range p.Filters {
			if !c.filters.Has(router.CanonicalFilter(p.Filters[i].Filter)) {
				fresh++
			}
		}
	}
	room := min(fresh, c.srv.limits.Load().MaxSubscriptions-c.filters.Len())
	if c.inbound.seat == nil || room <= 0 {
		return room
	}
	return c.inbound.seat.Subscribe(c.life.ctx, room)
}

// fewFilters is how many subscriptions a clean session may have however full the stored state is.
const fewFilters = 100

// lacksMemoryFor reports whether a clean session must not have so many subscriptions. Its shard judges a persistent one.
func (c *Conn) lacksMemoryFor(filters int) bool {
	overfull := c.srv.cfg.StateOverfull
	return filters > fewFilters && !c.params.durable && overfull != nil && overfull()
}

// filterBytes is about what a subscription takes in its connection.
const filterBytes = 250

// countLocalFilters needs tenantTrie.mu. The subscriptions of a persistent session beyond fewFilters count as stored state
// while it is connected. A shard's estimate includes that for a clean session.
func (c *Conn) countLocalFilters(n int32) {
	before := max(c.localFilters, fewFilters)
	if c.localFilters += n; c.params.durable {
		if change := max(c.localFilters, fewFilters) - before; change != 0 {
			c.srv.cfg.Ledger.Filters.Add(int64(change) * filterBytes)
		}
	}
}
