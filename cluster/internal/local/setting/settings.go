package setting

import (
	"cmp"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Keys of cluster settings in the control group. They are those of the configuration
// file below settings, with the unit at the end if the stored value has one.
const (
	KeyInboxMessages  = "inbox.max_messages"
	KeyInboxBytes     = "inbox.max_bytes"
	KeyInboxOverflow  = "inbox.overflow"
	KeyRetainedMax    = "retained.max_messages"
	keySessionExpiryS = "mqtt.max_session_expiry_s"

	KeyInboxQoS0Offline = "inbox.qos0_offline"
	KeyRetainedPayload  = "retained.max_payload"
	keyRetainedExpiryS  = "retained.expiry_s"
	KeyShareStrategy    = "share.strategy"
	KeyMaxSubscriptions = "mqtt.max_subscriptions"
	keyShareReturnS     = "share.return_after_s"
	keyShareMessages    = "share.max_messages"
	keyShareBytes       = "share.max_bytes"
	keyKeptOverflow     = "share.kept_overflow"
	keySharePartitions  = "share.partitions"
	keyClientEvents     = "mqtt.client_events"

	keyMaxPacket   = "mqtt.max_packet_size"
	KeyMaxQoS      = "mqtt.max_qos"
	keyRetain      = "mqtt.retain_available"
	keyReceiveMax  = "mqtt.receive_maximum"
	keyAliases     = "mqtt.topic_alias_maximum"
	KeyKeepAliveS  = "mqtt.max_keepalive_s"
	keyTopicBytes  = "mqtt.max_topic_bytes"
	keyTopicLevels = "mqtt.max_topic_levels"
	keyMaxInflight = "mqtt.max_inflight"
	keyTCPProbeS   = "mqtt.tcp_keepalive_s"
	KeyLeaseRenew  = "lease.renew_ms"
	KeyLeaseLost   = "lease.lost_after_ms"

	// KeySplitAuto lets the control leader split shards by itself. No configuration file has it.
	KeySplitAuto = "split.auto"

	// keySlowAfterS is the age at which a consumer counts as slow. No configuration file has it.
	keySlowAfterS = "mqtt.slow_after_s"

	// keyBroadcastThreshold is command.ShardSettings.BroadcastThreshold. No configuration file has it.
	keyBroadcastThreshold = "inbox.broadcast_threshold"

	keyCommandKeepS = "commands.keep_s" // no configuration file has it

	// The limits on delayed messages. No configuration file has them.
	keyDelayedMessages = "delayed.max_messages"
	keyDelayedBytes    = "delayed.max_bytes"
	keyMaxDelayS       = "delayed.max_delay_s"

	// KeyLeaseRouting is the length of the routing lease.
	KeyLeaseRouting = "lease.routing_ms"
)

// shareReturnAbsent is the value of share.return_after, in seconds, for a
// cluster that was formed without this setting.
const shareReturnAbsent = "30"

// defaultBroadcastThreshold is the value of inbox.broadcast_threshold until it is set.
const defaultBroadcastThreshold = "64"

// The limits on delayed messages below feature level 26, until they are set.
const defaultDelayedMessages, defaultDelayedBytes = "2000000", "1073741824"

// FormedPrefix begins the keys that keep the value with which the cluster was formed,
// once a setting has been changed. The machines of the shards begin with that value,
// on every replica and for ever, because the log that they replay begins there, too.
const FormedPrefix = "formed."

// FormedAbsent is the value that is kept for a setting without which the cluster was formed.
const FormedAbsent = "-"

func encodeSettings(s *local.Settings) []command.Setting {
	return []command.Setting{
		{Key: KeyInboxMessages, Value: strconv.Itoa(s.InboxMaxMessages)},
		{Key: KeyInboxBytes, Value: strconv.FormatInt(s.InboxMaxBytes, 10)},
		{Key: KeyInboxOverflow, Value: s.InboxOverflow},
		{Key: KeyRetainedMax, Value: strconv.Itoa(s.RetainedMaxMessages)},
		{Key: keySessionExpiryS, Value: strconv.FormatInt(int64(s.MaxSessionExpiry/time.Second), 10)},
		{Key: KeyInboxQoS0Offline, Value: strconv.FormatBool(s.InboxQoS0Offline)},
		{Key: KeyRetainedPayload, Value: strconv.FormatInt(s.RetainedMaxPayload, 10)},
		{Key: keyRetainedExpiryS, Value: strconv.FormatInt(int64((s.RetainedExpiry+time.Second-1)/time.Second), 10)},
		{Key: KeyShareStrategy, Value: s.ShareStrategy},
		{Key: KeyMaxSubscriptions, Value: strconv.Itoa(s.MaxSubscriptions)},
		{Key: keyShareReturnS, Value: strconv.FormatInt(int64(s.ShareReturn/time.Second), 10)},
		{Key: keyShareMessages, Value: strconv.Itoa(s.ShareMaxMessages)},
		{Key: keyShareBytes, Value: strconv.FormatInt(s.ShareMaxBytes, 10)},
		{Key: keyKeptOverflow, Value: s.ShareKeptOverflow},
		{Key: keySharePartitions, Value: strconv.Itoa(max(1, s.SharePartitions))},
		{Key: keyClientEvents, Value: strconv.FormatBool(s.ClientEvents)},
	}
}

// Configured returns all cluster settings as this node would form a cluster with them.
func Configured(c *local.Config) []command.Setting {
	m := &c.Session
	num := func(n int64) string { return strconv.FormatInt(n, 10) }
	return append(encodeSettings(&c.Settings),
		command.Setting{Key: keyMaxPacket, Value: num(int64(m.MaxPacketSize))},
		command.Setting{Key: KeyMaxQoS, Value: num(int64(m.MaxQoS))},
		command.Setting{Key: keyRetain, Value: strconv.FormatBool(m.RetainAvailable)},
		command.Setting{Key: keyReceiveMax, Value: num(int64(m.ReceiveMaximum))},
		command.Setting{Key: keyAliases, Value: num(int64(m.TopicAliasMaximum))},
		command.Setting{Key: KeyKeepAliveS, Value: num(int64(m.MaxKeepAlive / time.Second))},
		command.Setting{Key: keyTopicBytes, Value: num(int64(m.MaxTopicBytes))},
		command.Setting{Key: keyTopicLevels, Value: num(int64(m.MaxTopicLevels))},
		command.Setting{Key: keyMaxInflight, Value: num(int64(m.MaxInflight))},
		command.Setting{Key: keyTCPProbeS, Value: num(int64(m.TCPKeepAlive / time.Second))},
		command.Setting{Key: KeyLeaseRenew, Value: num(c.Lease.Renew.Milliseconds())},
		command.Setting{Key: KeyLeaseLost, Value: num(c.Lease.LostAfter.Milliseconds())},
		command.Setting{Key: KeyLeaseRouting, Value: num(c.Lease.RoutingLength().Milliseconds())},
	)
}

// Formed returns the settings with which a shard's machine starts: those with which
// the cluster was formed. They are the same on every replica, whenever it is made.
func Formed(v *state.ControlView) command.ShardSettings {
	return shardSettings(func(key string) string {
		if formed, ok := v.Settings[FormedPrefix+key]; ok {
			return formed
		}
		return v.Settings[key]
	})
}

// maxKeptResults is the largest reply that a peer link carries. With 16 batches in flight, it keeps the record
// of a lane below the largest that a snapshot can hold.
const maxKeptResults = 32 << 20

// Current returns the settings by which a shard's machine should decide now.
func Current(v *state.ControlView) command.ShardSettings {
	return settingsAt(v.FeatureLevel, func(key string) string { return InForce(v.Settings, v.FeatureLevel, key) })
}

// InShards reports whether Current depends on the setting with this key.
func InShards(key string) (read bool) {
	settingsAt(local.KnownFeatureLevel, func(k string) string {
		read = read || k == key
		return ""
	})
	return read
}

func settingsAt(level uint32, value func(key string) string) command.ShardSettings {
	s := shardSettings(value)
	// A machine never begins with what follows, because stored logs replay under the rules of their time.
	s.FeatureLevel = level
	s.FewExpired, s.CountDrops, s.WillIDs, s.Guarantees, s.Streams = true, true, true, true, true
	seconds, _ := strconv.ParseUint(cmp.Or(value(keyShareReturnS), shareReturnAbsent), 10, 32) // the control leader has checked it
	s.ShareReturnS = uint32(seconds)
	s.ShareMaxMessages, _ = strconv.ParseUint(value(keyShareMessages), 10, 64)
	s.ShareMaxBytes, _ = strconv.ParseUint(value(keyShareBytes), 10, 64)
	if level >= local.FeatureSafeDefaults { // below it, 0 gives a share the limit of an inbox
		s.ShareMaxMessages, s.ShareMaxBytes = cmp.Or(s.ShareMaxMessages, command.Unlimited), cmp.Or(s.ShareMaxBytes, command.Unlimited)
		if list := value(keyDropOldestFor); list != "" && list != noClients {
			s.DropOldestFor = list
			s.DropOldestMessages = cmp.Or(s.InboxMaxMessages, command.DefaultDropOldestMessages)
			s.DropOldestBytes = cmp.Or(s.InboxMaxBytes, command.DefaultDropOldestBytes)
		}
	}
	if keep, _ := strconv.ParseUint(value(keyCommandKeepS), 10, 32); level >= local.FeatureCommands {
		s.CommandKeepS = uint32(keep)
	}
	if value(keyKeptOverflow) == command.OverflowDropOldest.String() {
		s.KeptOverflow = command.OverflowDropOldest
	}
	s.MaxKeptResults = maxKeptResults
	threshold, _ := strconv.ParseUint(cmp.Or(value(keyBroadcastThreshold), defaultBroadcastThreshold), 10, 32)
	s.BroadcastThreshold = uint32(threshold)
	s.DelayedMaxMessages, _ = strconv.ParseUint(cmp.Or(value(keyDelayedMessages), defaultDelayedMessages), 10, 64)
	s.DelayedMaxBytes, _ = strconv.ParseUint(cmp.Or(value(keyDelayedBytes), defaultDelayedBytes), 10, 64)
	s.ClientEvents = value(keyClientEvents) == "true"
	return s
}

// MaxDelayS returns the longest delay of a new delayed message in seconds, or 0 if no limit is set.
func MaxDelayS(v *state.ControlView) uint32 {
	seconds, _ := strconv.ParseUint(cmp.Or(v.Settings[keyMaxDelayS], "0"), 10, 32) // the control leader has checked it
	return uint32(seconds)
}

// SharePartitions returns the number of partitions of a new shared subscription whose first member requests none.
func SharePartitions(v *state.ControlView) uint16 {
	count, _ := strconv.ParseUint(v.Settings[keySharePartitions], 10, 16) // absent means 1
	return uint16(max(1, count))
}

func shardSettings(value func(key string) string) command.ShardSettings {
	num := func(key string) uint64 {
		u, _ := strconv.ParseUint(value(key), 10, 64) // absent means unlimited
		return u
	}
	s := command.ShardSettings{
		InboxMaxMessages:    num(KeyInboxMessages),
		InboxMaxBytes:       num(KeyInboxBytes),
		InboxOverflow:       command.OverflowRefuse,
		RetainedMaxMessages: num(KeyRetainedMax),
		MaxSessionExpiryS:   uint32(min(num(keySessionExpiryS), command.NeverExpires)),
		MaxSubscriptions:    uint32(min(num(KeyMaxSubscriptions), 1<<31)),
		RetainedMaxPayload:  uint32(min(num(KeyRetainedPayload), 1<<31)),
		RetainedExpiryS:     uint32(min(num(keyRetainedExpiryS), command.NeverExpires)),
		InboxQoS0Offline:    value(KeyInboxQoS0Offline) == "true",
		ShareStrategy:       cmp.Or(command.ShareStrategyNamed(value(KeyShareStrategy)), command.ShareRoundRobin),
	}
	switch value(KeyInboxOverflow) {
	case command.OverflowDropOldest.String():
		s.InboxOverflow = command.OverflowDropOldest
	case command.OverflowEndSession.String():
		s.InboxOverflow = command.OverflowEndSession
	}
	return s
}
