package setting

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A cluster stores every setting when it is formed, including those that its operator has left at their defaults. An
// operator has chosen a value if it differs from the old default, or if the setting has a key under FormedPrefix.

// newDefault describes a default that has changed. From its level on, a setting that nobody has chosen has the new value.
type newDefault struct {
	level    uint32
	key      string
	old, new string // old is "" if clusters did not store the default
	// unless names the settings that keep the old default in force, if an operator has chosen one of them below the level.
	unless []string
}

// newDefaults is immutable.
var newDefaults = []newDefault{
	// A maximum would cut clients that ask for no keep alive and ignore the Server Keep Alive.
	{key: KeyKeepAliveS, old: "3600", new: "0"},
	{level: local.FeatureSafeDefaults, key: keySessionExpiryS, old: strconv.Itoa(state.OldMaxSessionExpiryS), new: strconv.FormatUint(command.NeverExpires, 10)},
	{level: local.FeatureSafeDefaults, key: KeyInboxMessages, old: "10000000", new: "0"},
	{level: local.FeatureSafeDefaults, key: KeyInboxBytes, old: "4294967296", new: "0"},
	// A queue that is at an operator's limit must not begin to refuse publishers because of an upgrade.
	{level: local.FeatureSafeDefaults, key: KeyInboxOverflow, old: "drop_oldest", new: "refuse",
		unless: []string{KeyInboxMessages, KeyInboxBytes, keyShareMessages, keyShareBytes}},
	{level: local.FeatureSafeDefaults, key: keyShareMessages, old: "10000000", new: "0"},
	{level: local.FeatureSafeDefaults, key: keyShareBytes, old: "17179869184", new: "0"},
	// Delayed messages are on disk, and their publishers wait when they fill it.
	{level: local.FeatureSafeDefaults, key: keyDelayedMessages, new: "0"},
	{level: local.FeatureSafeDefaults, key: keyDelayedBytes, new: "0"},
	// Below this level, the sessions of these clients could not use broadcast logs.
	{level: local.FeatureSafeDefaults, key: keyCopies, new: allClients},
}

// newDefaultOf returns nil for a setting whose default has never changed.
func newDefaultOf(key string) *newDefault {
	for i := range newDefaults {
		if newDefaults[i].key == key {
			return &newDefaults[i]
		}
	}
	return nil
}

// inherited reports whether a setting has its old default only because nobody has chosen a value.
func inherited(stored map[string]string, key string) bool {
	n := newDefaultOf(key)
	if n == nil || stored[key] != n.old {
		return false
	}
	_, chosen := stored[FormedPrefix+key]
	_, settled := stored[settledPrefix+key]
	return !chosen && (settled || !slices.ContainsFunc(n.unless, func(other string) bool { return !inherited(stored, other) }))
}

// settledPrefix begins the key of a new default that has taken effect, and no longer depends on other settings.
const settledPrefix = FormedPrefix + "default."

// settleDefaults appends the commands with which a change of one setting leaves the others as they are.
func settleDefaults(dst []byte, v *state.ControlView, changed string) []byte {
	for _, n := range newDefaults {
		if slices.Contains(n.unless, changed) && v.FeatureLevel >= n.level && inherited(v.Settings, n.key) {
			dst = command.AppendSet(dst, &command.Set{Setting: command.Setting{Key: settledPrefix + n.key, Value: n.new}})
		}
	}
	return dst
}

// InForce returns the value that counts for a key of the stored settings at a feature level.
func InForce(stored map[string]string, level uint32, key string) string {
	if n := newDefaultOf(key); n != nil && level >= n.level && inherited(stored, key) {
		return n.new
	}
	return stored[key]
}

// Provisional reports whether the value of a setting changes when the feature level rises. An operator keeps the value
// by setting it.
func Provisional(v *state.ControlView, key string) bool {
	return InForce(v.Settings, v.FeatureLevel, key) != InForce(v.Settings, local.KnownFeatureLevel, key)
}

// ChangingDefaults lists what changes by itself when the feature level rises to that of this program.
func ChangingDefaults(v *state.ControlView) (list []view.ChangedDefault) {
	if v.FeatureLevel >= local.FeatureSafeDefaults {
		return nil
	}
	add := func(name, from, to string) { list = append(list, view.ChangedDefault{Name: name, From: from, To: to}) }
	for _, n := range newDefaults {
		switch d, stored := ByKey(n.key), v.Settings[n.key]; {
		case Provisional(v, n.key):
			add(d.Name, d.Format(cmp.Or(n.old, d.absent)), d.Format(n.new))
		case (n.key == keyShareMessages || n.key == keyShareBytes) && (stored == "" || stored == "0"):
			add(d.Name, "the limit of a session queue", "no limit")
		}
	}
	if Provisional(v, keySessionExpiryS) {
		add("existing sessions with an expiry of exactly 30d", "expire", "never expire")
	}
	add("empty sessions after 30 days offline, while stored state is full", "kept", "deleted")
	add("a shared subscription whose last member the cluster has disconnected", "deleted", "kept for 10 minutes")
	add("a subscription that the ACL denies", "deleted", "suspended for a day")
	return list
}

// FormedWith returns the settings that a cluster gets when this node forms it. An old default in its configuration
// counts as chosen.
func FormedWith(c *local.Config) []command.Setting {
	all := Configured(c)
	for _, s := range all {
		if n := newDefaultOf(s.Key); n != nil && s.Value == n.old {
			all = append(all, command.Setting{Key: FormedPrefix + s.Key, Value: s.Value})
		}
	}
	return all
}
