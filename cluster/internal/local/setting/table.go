package setting

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/bytesize"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// How a change of a setting takes effect.
const (
	// ChangesLive means that a change takes effect everywhere at once.
	ChangesLive = "live"
	// ChangesConnections means that a change counts for clients that connect from then on.
	ChangesConnections = "new_connections"
	// ChangesNever means that the value was decided when the cluster was formed.
	ChangesNever = "never"
)

// valueKind says how a value is written.
type valueKind byte

const (
	kindNumber  valueKind = iota + 1
	kindBytes             // 1MiB
	kindSeconds           // 30d, stored in seconds
	kindMillis            // 500ms, stored in milliseconds
	kindBool
	kindWord    // one of the words of the setting
	kindTenants // a comma-separated list of tenant names
	kindClients // a session.ClientList
	kindSites   // two zones
	kindZones   // a comma-separated list of zones
)

func (k valueKind) String() string {
	switch k {
	case kindBytes:
		return "size"
	case kindSeconds, kindMillis:
		return "time"
	case kindBool:
		return "bool"
	case kindWord:
		return "word"
	case kindTenants, kindClients, kindSites, kindZones:
		return "list"
	default:
		return "number"
	}
}

// Def describes a cluster setting. Name is its key below settings in the
// configuration file, and Key the one in the control group.
type Def struct {
	Name, Key string
	kind      valueKind
	min, max  uint64
	words     []string
	Changes   string
	shard     bool   // the machines of the shards decide by it
	absent    string // in force if the cluster was formed without it; "" for the value in each node's file
	help      string
}

// Defs returns all cluster settings, in the order in which they are listed.
func Defs() []Def { return append(serviceDefs(), storageDefs()...) }

// serviceDefs returns the settings of the cluster and of its connections.
func serviceDefs() []Def {
	return []Def{
		{Name: "shards", kind: kindNumber, Changes: ChangesNever,
			help: "Number of shards. flotilla group split and flotilla group grow increase it."},
		{Name: "replicas", Key: KeyReplicas, kind: kindNumber, min: 1, max: 7, Changes: ChangesLive,
			help: "Number of replicas of each shard. A running cluster can change to 3 or more, and copies one shard at a time."},
		{Name: "sites", Key: KeySites, kind: kindSites, Changes: ChangesLive, absent: noSites,
			help: "Two comma-separated zones that each get two replicas of every shard, so that either can take over. It sets replicas to 4. - for none."},
		{Name: "placement.leader_zones", Key: KeyLeaderZones, kind: kindZones, Changes: ChangesLive, absent: noZones,
			help: "Comma-separated zones whose nodes lead the Raft groups whenever they can. - for no preference."},
		{Name: "split.auto", Key: KeySplitAuto, kind: kindBool, Changes: ChangesLive, absent: "false",
			help: "Whether the cluster splits shards that are large or busy, and grows to two shards per store node."},
		{Name: "failover.auto", Key: keyFailoverAuto, kind: kindBool, Changes: ChangesLive, absent: "true",
			help: "Whether a node with a failing link, disk or CPU gives up its leaderships and clients. If false, health reports it, and only a shard that cannot forward its messages changes its leader."},
		{Name: "lease.renew", Key: KeyLeaseRenew, kind: kindMillis, min: 50, max: maxLeaseMS, Changes: ChangesLive,
			help: "Maximum interval between a node's lease renewals."},
		{Name: "lease.lost_after", Key: KeyLeaseLost, kind: kindMillis, min: 1000, max: maxLeaseMS, Changes: ChangesLive,
			help: "Time without a renewal after which a node is declared down and the wills of its clients fire."},
		{Name: "lease.routing", Key: KeyLeaseRouting, kind: kindMillis, min: minRoutingMS, max: maxLeaseMS, Changes: ChangesLive,
			help: "Time without a renewal after which a node pauses publishes and SUBACKs stop waiting for it."},
		{Name: "mqtt.max_packet_size", Key: keyMaxPacket, kind: kindBytes, min: 1024, max: session.MaxPacket, Changes: ChangesConnections,
			help: "Maximum packet size. A larger packet closes the connection."},
		{Name: "mqtt.max_qos", Key: KeyMaxQoS, kind: kindNumber, max: 2, Changes: ChangesConnections,
			help: "Highest QoS with which a client may publish."},
		{Name: "mqtt.retain_available", Key: keyRetain, kind: kindBool, Changes: ChangesConnections,
			help: "Whether clients may publish retained messages."},
		{Name: "mqtt.receive_maximum", Key: keyReceiveMax, kind: kindNumber, min: 1, max: 65535, Changes: ChangesConnections,
			help: "Maximum QoS 1 and 2 publishes that a client may have in flight."},
		{Name: "mqtt.max_inflight", Key: keyMaxInflight, kind: kindNumber, max: 65535, Changes: ChangesConnections,
			help: "Maximum QoS 1 and 2 messages in flight to an MQTT 3.1 or 3.1.1 client. With 0, the window follows its pace."},
		{Name: "mqtt.slow_after", Key: keySlowAfterS, kind: kindSeconds, max: 24 * 60 * 60, Changes: ChangesLive, absent: slowAfterAbsent(),
			help: "Time that a message may stay unacknowledged before its client is reported as slow. 0 disables the check."},
		{Name: "mqtt.topic_alias_maximum", Key: keyAliases, kind: kindNumber, max: 65535, Changes: ChangesConnections,
			help: "Maximum topic aliases per client."},
		{Name: "mqtt.no_topic_aliases", Key: keyNoAliases, kind: kindClients, Changes: ChangesConnections, absent: noClients,
			help: "Clients that are offered no topic aliases, such as those that use Paho Java."},
		{Name: "mqtt.copy_per_subscription", Key: keyCopies, kind: kindClients, Changes: ChangesConnections, absent: noClients,
			help: "Clients that get one copy of a message for each matching Subscription Identifier. The others get a single copy."},
		{Name: "mqtt.bridge_clients", Key: keyBridgeClients, kind: kindClients, Changes: ChangesConnections, absent: noClients,
			help: "Mosquitto bridges that cannot be recognized. Before MQTT 5, a bridge gets at most 20 QoS 2 messages at a time."},
		{Name: "mqtt.max_keepalive", Key: KeyKeepAliveS, kind: kindSeconds, max: 65535, Changes: ChangesConnections,
			help: "Server Keep Alive for MQTT 5 clients that request a longer one or none. 0 means no limit."},
		{Name: "mqtt.tcp_keepalive", Key: keyTCPProbeS, kind: kindSeconds, max: uint64(session.MaxTCPKeepAlive / time.Second),
			Changes: ChangesConnections,
			help:    "Idle time before TCP probes a client that has no MQTT keep alive. 0 disables the probes."},
		{Name: "mqtt.max_topic_bytes", Key: keyTopicBytes, kind: kindNumber, min: 1, max: 65535, Changes: ChangesConnections,
			help: "Maximum length of a topic or filter in bytes."},
		{Name: "mqtt.max_topic_levels", Key: keyTopicLevels, kind: kindNumber, min: 1, max: 65535, Changes: ChangesConnections,
			help: "Maximum number of levels in a topic or filter."},
		{Name: "mqtt.max_subscriptions", Key: KeyMaxSubscriptions, kind: kindNumber, min: 1, max: 1 << 30, Changes: ChangesLive, shard: true,
			help: "Maximum subscriptions per session."},
		{Name: "mqtt.max_session_expiry", Key: keySessionExpiryS, kind: kindSeconds, max: command.NeverExpires, Changes: ChangesConnections, shard: true,
			help: "Maximum time that a session is kept after its client disconnects. 4294967295s means no limit, and 0 keeps no session."},
		{Name: "mqtt.will_grace", Key: keyWillGraceS, kind: kindSeconds, max: 60 * 60, Changes: ChangesLive, absent: "0",
			help: "How long a will waits for its client's return after a drain, a stop, a rebalance or the loss of a node. 0 publishes it as MQTT requires."},
		{Name: "mqtt.will_grace_except", Key: keyWillGraceExcept, kind: kindClients, Changes: ChangesLive, absent: noClients,
			help: "Clients whose wills get no grace period, such as Sparkplug nodes."},
		{Name: "mqtt.client_events", Key: keyClientEvents, kind: kindBool, Changes: ChangesLive, absent: "false",
			help: "Whether connects and disconnects are published to $SYS/clients/CLIENT."},
	}
}

// storageDefs returns the settings of queues, retained messages and the journal.
func storageDefs() []Def {
	return []Def{
		{Name: "inbox.max_messages", Key: KeyInboxMessages, kind: kindNumber, max: math.MaxInt32, Changes: ChangesLive, shard: true,
			help: "Maximum messages in one session queue. 0 means no limit."},
		{Name: "inbox.max_bytes", Key: KeyInboxBytes, kind: kindBytes, max: 1 << 40, Changes: ChangesLive, shard: true,
			help: "Maximum size of one session queue. 0 means no limit."},
		{Name: "inbox.overflow", Key: KeyInboxOverflow, kind: kindWord, words: []string{"refuse", "drop_oldest", "end_session"}, Changes: ChangesLive, shard: true,
			help: "What happens when a session queue is full. With drop_oldest, queues also shrink when the disk is short."},
		{Name: "inbox.drop_oldest_for", Key: keyDropOldestFor, kind: kindClients, Changes: ChangesLive, absent: noClients,
			help: "Clients whose session queues have the policy drop_oldest. Where no limit is set, they hold 10,000,000 messages or 4GiB."},
		{Name: "inbox.qos0_offline", Key: KeyInboxQoS0Offline, kind: kindBool, Changes: ChangesLive, shard: true,
			help: "Whether QoS 0 messages are queued for offline persistent sessions."},
		{Name: "inbox.broadcast_threshold", Key: keyBroadcastThreshold, kind: kindNumber, max: math.MaxInt32, Changes: ChangesLive, absent: defaultBroadcastThreshold,
			help: "Persistent subscribers that a filter needs in one shard before its messages are queued once for all offline ones. 0 disables this."},
		{Name: "commands.keep", Key: keyCommandKeepS, kind: kindSeconds, min: 60, max: 30 * command.DefaultCommandKeepS, Changes: ChangesLive,
			absent: strconv.Itoa(command.DefaultCommandKeepS),
			help:   "How long the final receipt of a device command is kept. Afterwards its ID can be queued again."},
		{Name: "delayed.max_messages", Key: keyDelayedMessages, kind: kindNumber, max: math.MaxInt32, Changes: ChangesLive, absent: defaultDelayedMessages,
			help: "Maximum delayed messages in each of a tenant's 8 partitions. 0 means no limit."},
		{Name: "delayed.max_bytes", Key: keyDelayedBytes, kind: kindBytes, max: 1 << 40, Changes: ChangesLive, absent: defaultDelayedBytes,
			help: "Maximum size of the delayed messages in each of a tenant's 8 partitions. 0 means no limit."},
		{Name: "delayed.max_delay", Key: keyMaxDelayS, kind: kindSeconds, max: router.MaxDelayS, Changes: ChangesLive, absent: "0",
			help: "Longest delay of a new delayed message. 0 allows the maximum of 497 days."},
		{Name: "retained.max_messages", Key: KeyRetainedMax, kind: kindNumber, max: 1 << 40, Changes: ChangesLive, shard: true,
			help: "Maximum retained messages per tenant. 0 means no limit."},
		{Name: "retained.max_payload", Key: KeyRetainedPayload, kind: kindBytes, max: 256 << 20, Changes: ChangesLive, shard: true,
			help: "Maximum payload size of a retained message. 0 means no limit."},
		{Name: "retained.expiry", Key: keyRetainedExpiryS, kind: kindSeconds, max: command.NeverExpires, Changes: ChangesLive, shard: true,
			help: "Maximum lifetime of newly stored retained messages. 0 means no limit."},
		{Name: "share.strategy", Key: KeyShareStrategy, kind: kindWord, words: []string{"round_robin", "sticky", "hash_topic"}, Changes: ChangesLive, shard: true,
			help: "How a shared subscription chooses the member that receives a message."},
		{Name: "share.return_after", Key: keyShareReturnS, kind: kindSeconds, max: command.NeverExpires, Changes: ChangesLive, absent: shareReturnAbsent,
			help: "Time until an offline member's in-flight QoS 1 messages go to other members. 0 waits until its session expires or is deleted."},
		{Name: "share.max_messages", Key: keyShareMessages, kind: kindNumber, max: math.MaxInt32,
			Changes: ChangesLive, absent: "0",
			help: "Maximum messages in one shared subscription's queue. 0 means no limit."},
		{Name: "share.max_bytes", Key: keyShareBytes, kind: kindBytes, max: 1 << 40,
			Changes: ChangesLive, absent: "0",
			help: "Maximum size of one shared subscription's queue. 0 means no limit."},
		{Name: "share.kept_overflow", Key: keyKeptOverflow, kind: kindWord,
			words:   []string{"refuse", "drop_oldest"},
			Changes: ChangesLive, absent: "refuse",
			help: "What happens when the queue of a persistent shared subscription is full."},
		{Name: "share.partitions", Key: keySharePartitions, kind: kindNumber, min: 1, max: router.MaxPartitions,
			Changes: ChangesLive, absent: "1",
			help: "Number of queues of a new shared subscription. Existing ones keep their number."},
		{Name: "journal.exclude_tenants", Key: keyJournalExcludes, kind: kindTenants, Changes: ChangesLive, absent: noTenants,
			help: "Comma-separated names of the tenants whose messages the journal does not record, or - for none."},
	}
}

// named returns the setting with a name.
func named(name string) (Def, bool) {
	for _, d := range Defs() {
		if d.Name == name {
			return d, true
		}
	}
	return Def{}, false
}

// ByKey returns the setting with a key in the control group, or the zero Def if
// this program does not know it.
func ByKey(key string) Def {
	for _, d := range Defs() {
		if d.Key == key && key != "" {
			return d
		}
	}
	return Def{}
}

// parse turns the value that a user wrote into the one that is stored.
func (d *Def) parse(s string) (string, error) {
	var n uint64
	var err error
	switch d.kind {
	case kindBool:
		if s != "true" && s != "false" {
			return "", fmt.Errorf("%q is not true or false", s)
		}
		return s, nil
	case kindWord:
		if !slices.Contains(d.words, s) {
			return "", fmt.Errorf("%q is not one of %s", s, strings.Join(d.words, ", "))
		}
		return s, nil
	case kindTenants:
		return parseTenants(s)
	case kindSites:
		return parseSites(s)
	case kindZones:
		return parseZones(s)
	case kindClients:
		return parseClients(s)
	case kindBytes:
		var size int64
		size, err = bytesize.Parse(s)
		n = uint64(size)
	case kindMillis:
		n, err = parseMillis(s)
	case kindSeconds:
		var t time.Duration
		if t, err = parseTime(s); err == nil && t%time.Second != 0 {
			err = fmt.Errorf("%q is not a whole number of seconds", s)
		}
		n = uint64(t / time.Second)
	default:
		if n, err = strconv.ParseUint(s, 10, 63); err != nil {
			err = fmt.Errorf("%q is not a number", s)
		}
	}
	if err != nil {
		return "", err
	}
	if n < d.min || n > d.max {
		text := func(n uint64) string { return d.Format(strconv.FormatUint(n, 10)) }
		return "", fmt.Errorf("%s is out of range: use %s to %s", text(n), text(d.min), text(d.max))
	}
	return strconv.FormatUint(n, 10), nil
}

// Format is the inverse of Parse. It uses the largest unit that fits.
func (d *Def) Format(stored string) string {
	n, err := strconv.ParseUint(stored, 10, 63)
	if err != nil || d.kind == kindTenants || d.kind == kindClients || d.kind == kindZones {
		return stored
	}
	units := []unit{{"", 1}}
	switch d.kind {
	case kindBytes:
		units = byteUnits()
	case kindSeconds:
		units = timeUnits()[:4]
	case kindMillis:
		units = timeUnits()
	}
	for _, u := range units {
		size := u.size
		if d.kind == kindSeconds {
			size /= uint64(time.Second)
		} else if d.kind == kindMillis {
			size /= uint64(time.Millisecond)
		}
		if n > 0 && n%size == 0 {
			return strconv.FormatUint(n/size, 10) + u.name
		}
	}
	return stored
}

type unit struct {
	name string
	size uint64
}

func byteUnits() []unit {
	return []unit{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"", 1}}
}

func timeUnits() []unit {
	return []unit{{"d", uint64(24 * time.Hour)}, {"h", uint64(time.Hour)}, {"m", uint64(time.Minute)}, {"s", uint64(time.Second)}, {"ms", uint64(time.Millisecond)}}
}

func parseTime(s string) (time.Duration, error) {
	if s == "0" {
		return 0, nil
	}
	if num, ok := strings.CutSuffix(s, "d"); ok {
		if n, err := strconv.ParseUint(num, 10, 32); err == nil && n <= math.MaxInt64/uint64(24*time.Hour) {
			return time.Duration(n) * 24 * time.Hour, nil
		}
	}
	t, err := time.ParseDuration(s)
	if err != nil || t < 0 || strings.ContainsAny(s, "+-nµ") {
		return 0, fmt.Errorf("%q is not a time: write a number with ms, s, m, h or d, for example 30d", s)
	}
	return t, nil
}
