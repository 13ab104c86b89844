package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// MaxPacket is the highest MaxPacketSize, in bytes: what the protocol can say.
const MaxPacket = 256 << 20

// MaxConnect is the largest CONNECT, in bytes. It has room for a will with the largest payload that MQTT allows.
const MaxConnect = 128 << 10

// MaxTCPKeepAlive is the highest TCPKeepAlive. Linux takes no more than 32,767 s.
const MaxTCPKeepAlive = 9 * time.Hour

// Config configures the broker core of a node. Begin with DefaultConfig.
type Config struct {
	// ConnectTimeout bounds the time from accept to CONNECT, TLS included.
	// Default 10 s.
	ConnectTimeout time.Duration
	// BackendTimeout bounds what CONNECT asks of the cluster and of the
	// authentication hooks, and how long a CONNECT is held that cannot be served;
	// past it the connection closes without CONNACK. Default 5 s.
	BackendTimeout time.Duration
	// SubscribeTimeout bounds SUBSCRIBE and UNSUBSCRIBE, which wait for every
	// gateway or the end of its lease. Past it the connection closes. Default 15 s.
	SubscribeTimeout time.Duration
	// WriteTimeout closes a connection whose peer takes no byte for so long.
	// Default 20 s.
	WriteTimeout time.Duration
	// CloseTimeout bounds the last words to a client. Default 1 s.
	CloseTimeout time.Duration

	// MaxConnections: above it a client is held until there is room, for
	// BackendTimeout at most. 0 = no limit (default).
	MaxConnections int
	// PendingConnects is the number of handshakes under way. The ports hold to
	// it; here further connections are closed at twice the number. Default 1,000.
	PendingConnects int

	// MaxPacketSize in bytes, at most MaxPacket, announced to v5 clients. Default 16 MiB.
	MaxPacketSize uint32
	// MaxQoS is the highest QoS of a publish. Default 2.
	MaxQoS byte
	// RetainAvailable allows retained messages. Default true.
	RetainAvailable bool
	// SharedAvailable allows shared subscriptions. Default true.
	SharedAvailable bool
	// WildcardAvailable and SubscriptionIDsAvailable allow those of SUBSCRIBE.
	// Without them it is refused with 0xA2 or 0xA1. Default true.
	WildcardAvailable, SubscriptionIDsAvailable bool
	// ResponsePrefix, the client id and a slash are the Response Information of
	// a v5 client that asks for it; empty for none. Default "response/".
	ResponsePrefix string
	// ReceiveMaximum is how many QoS 1 and 2 publishes a v5 client may have
	// unacknowledged. Who sends more waits. Default 64.
	ReceiveMaximum uint16
	// MaxInflight is how many QoS 1 and 2 messages a client of MQTT 3.1 or 3.1.1 is sent before it must
	// acknowledge one. Those versions have no Receive Maximum. 0 = as many as there are packet ids (default).
	MaxInflight uint16
	// TCPKeepAlive is how long the connection of a client without a keep alive is idle before TCP probes it.
	// 0 = never. Default 2 h.
	TCPKeepAlive time.Duration
	// PublishWindow is how many publishes of a 3.x client may wait for the
	// cluster before its reader waits, too. Default 1,024.
	PublishWindow int
	// MaxAwaitingRelease is how many inbound QoS 2 messages a client may leave
	// without PUBREL, whatever their size. There may be more if all of them have
	// 16 MiB at most; else one more closes the connection. Default 1,024.
	MaxAwaitingRelease int
	// TopicAliasMaximum is the number of aliases in each direction. Default 32.
	TopicAliasMaximum uint16
	// MaxKeepAlive is told to v5 clients that ask for more or for none.
	// 0 = no limit (default): many clients do not heed it.
	MaxKeepAlive time.Duration
	// MaxTopicBytes and MaxTopicLevels bound a topic name or filter. Defaults 1,024, 128.
	MaxTopicBytes, MaxTopicLevels int
	// MaxFilters, MaxUserProperties and MaxPropertyBytes bound one packet: see mqtt.Limits. 0 or less means
	// no limit (default).
	MaxFilters, MaxUserProperties, MaxPropertyBytes int
	// MaxSubscriptions of one session. Default 10,000.
	MaxSubscriptions int
	// MaxSessionExpiry caps the session expiry of every version; sessions of
	// 3.x clients without Clean Session get it. Default NoExpiryLimit.
	MaxSessionExpiry time.Duration
	// MaxClientIDBytes of a client id. Default 256.
	MaxClientIDBytes int
	// RefuseControlCharacters treats a string with a mqtt.ControlCharacter as malformed. Default false.
	RefuseControlCharacters bool

	// ClientMessages and ClientBytes are how many PUBLISH packets and bytes of
	// them one client may send per second; above it is not read. Default 0 = no limit.
	ClientMessages, ClientBytes float64

	// OutboxBytes is how many bytes may wait for one client before QoS 0
	// messages are dropped and pulls stop. As much again may be on its way. Its own
	// requests wait at twice of it and of MaxPacketSize, or of 3 MiB. Default 1 MiB.
	OutboxBytes int
	// QueueMessages and QueueBytes bound the QoS 1 and 2 messages that wait
	// for a session without an inbox. Above them the client is slow; above
	// them for SlowTimeout, or above twice of them, it is disconnected.
	// Defaults 10,000, 16 MiB, 5 s.
	QueueMessages, QueueBytes int
	SlowTimeout               time.Duration

	// Ledger limits the input and the deliveries of all connections together. Default nil: no limits.
	Ledger *resource.Ledger

	// Spool makes room for a payload that is too large for memory. Default nil: all stay in memory.
	Spool func() (Spool, error)

	// Authenticator decides who a client is. Default AllowAll.
	Authenticator Authenticator
	// UnverifiedNames means that Authenticator also admits user names that it cannot verify, as AllowAll does.
	UnverifiedNames bool
	// Authorizer decides what a client may do. Default AllowAll.
	Authorizer Authorizer
	// Delegate decides what no rule of the cluster's Rights decides. Default nil: the ACL's default does.
	Delegate *authorizer.Cache
	// RightsSource is asked before a login is refused. Default nil: every refusal is final.
	RightsSource RightsSource
	// Directory has the pre-shared keys and the predefined topics. Default nil: there are none.
	Directory Directory
	// Quotas holds clients to the limits of their tenants. Default nil: there are none.
	Quotas Quotas
	// ListenerTenants has the name of the one tenant that a listener serves, by listener. Default: none.
	ListenerTenants map[string]string
	// UsernameAsClientID has the listeners on which the user name replaces the client ID. Default: none.
	UsernameAsClientID map[string]bool
	// DropDenied acknowledges and drops a denied publish of an MQTT 3.1.1 client, and admits a client whose will is
	// denied without that will. Default false: both lose their connection.
	DropDenied bool
	// EnhancedAuth serves the authentication methods of MQTT 5. Default nil:
	// all are refused with 0x8C.
	EnhancedAuth EnhancedAuth
	// Spans records the spans of sampled messages. Default nil: there are none.
	Spans SpanRecorder
	// Clock is the wall clock: it says when messages came and clients connected, which people read and metrics measure. Default time.Now.
	Clock func() time.Time
	// Events gets every event of a client or its session, with the fields of its line in
	// the log, whatever the log leaves out. It must not block, nor keep fields. Default nil.
	Events func(name string, fields []zap.Field)
	// Recorder writes client and message records to the node's journal. Default nil: there is none.
	Recorder *recording.Recorder
	// Redirect names another server for a v5 client that is sent away by a
	// drain or a stop: it gets DISCONNECT with 0x9C and the name. It must not
	// block. Default nil, and an empty name, is none: the connection just closes.
	Redirect func(Meta) string
	// Lack says why this node can serve no client at the moment. A CONNECT is
	// held while it does. It must not block. Default nil, and a nil error: it can.
	Lack func() error
	// MemoryWait returns what a large publish must wait for before it is read, or nil. It must not block. Default nil.
	MemoryWait func() func(context.Context) error
	// StateOverfull reports whether the stored state is so far above its limit that a clean session may have only a few
	// subscriptions. It must not block. Default nil: it never is.
	StateOverfull func() bool
	// Admission makes clients wait while the node is overloaded. Default nil: no client waits.
	Admission *admission.Controller
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		ConnectTimeout: 10 * time.Second, BackendTimeout: 5 * time.Second, SubscribeTimeout: 15 * time.Second,
		WriteTimeout: 20 * time.Second, CloseTimeout: time.Second,
		PendingConnects: 1000,
		MaxPacketSize:   16 << 20, MaxQoS: 2, RetainAvailable: true, SharedAvailable: true,
		WildcardAvailable: true, SubscriptionIDsAvailable: true, ResponsePrefix: "response/",
		ReceiveMaximum: 64, PublishWindow: 1024, TCPKeepAlive: 2 * time.Hour,
		MaxAwaitingRelease: 1024, TopicAliasMaximum: 32,
		MaxTopicBytes: 1024, MaxTopicLevels: 128,
		MaxSubscriptions: 10000, MaxSessionExpiry: NoExpiryLimit, MaxClientIDBytes: 256,
		OutboxBytes: 1 << 20, QueueMessages: 10000, QueueBytes: 16 << 20, SlowTimeout: 5 * time.Second,
		Authenticator: AllowAll{}, Authorizer: AllowAll{}, Clock: time.Now,
	}
}

// Validate checks every field. Its errors wrap ErrConfig.
func (c *Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w: "+format, append([]any{ErrConfig}, args...)...))
	}
	for _, d := range []struct {
		name string
		v    time.Duration
	}{
		{"connect_timeout", c.ConnectTimeout}, {"backend_timeout", c.BackendTimeout},
		{"subscribe_timeout", c.SubscribeTimeout}, {"write_timeout", c.WriteTimeout},
		{"close_timeout", c.CloseTimeout}, {"slow_timeout", c.SlowTimeout},
	} {
		if d.v <= 0 {
			bad("%s is %v: it must be positive", d.name, d.v)
		}
	}
	for _, n := range []struct {
		name string
		v    int
	}{
		{"pending_connects", c.PendingConnects}, {"publish_window", c.PublishWindow},
		{"max_awaiting_release", c.MaxAwaitingRelease}, {"max_topic_bytes", c.MaxTopicBytes},
		{"max_topic_levels", c.MaxTopicLevels},
		{"max_subscriptions", c.MaxSubscriptions}, {"max_client_id_bytes", c.MaxClientIDBytes},
		{"outbox_bytes", c.OutboxBytes}, {"queue_messages", c.QueueMessages}, {"queue_bytes", c.QueueBytes},
		{"receive_maximum", int(c.ReceiveMaximum)},
	} {
		if n.v < 1 {
			bad("%s is %d: it must be at least 1", n.name, n.v)
		}
	}
	if c.MaxQoS > 2 {
		bad("max_qos is %d: it must be 0, 1 or 2", c.MaxQoS)
	}
	if c.MaxPacketSize < 1024 || c.MaxPacketSize > MaxPacket {
		bad("max_packet_size is %d: it must be 1 KiB to 256 MiB", c.MaxPacketSize)
	}
	if c.MaxKeepAlive < 0 || c.MaxKeepAlive > 65535*time.Second {
		bad("max_keepalive is %v: it must be 0 to 65535s", c.MaxKeepAlive)
	}
	if c.TCPKeepAlive < 0 || c.TCPKeepAlive > MaxTCPKeepAlive {
		bad("tcp_keepalive is %v: it must be 0 to %v", c.TCPKeepAlive, MaxTCPKeepAlive)
	}
	if c.MaxSessionExpiry < 0 || c.MaxSessionExpiry > NoExpiryLimit {
		bad("max_session_expiry is %v: it must be 0 to 136 years", c.MaxSessionExpiry)
	}
	if strings.ContainsAny(c.ResponsePrefix, "+#\x00$") || len(c.ResponsePrefix) > c.MaxTopicBytes/2 {
		bad("response_prefix is %q: it must be a valid topic prefix", c.ResponsePrefix)
	}
	if !(c.ClientMessages >= 0) || !(c.ClientBytes >= 0) {
		bad("client rates are %v messages and %v bytes: they must not be negative", c.ClientMessages, c.ClientBytes)
	}
	if c.MaxConnections < 0 {
		bad("connections is %d: it must not be negative", c.MaxConnections)
	}
	return errors.Join(errs...)
}
