package setting

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// View returns the setting as operators see it, with the value that is stored.
func (d *Def) View(stored string) view.Setting {
	return view.Setting{Key: d.Name, Value: d.Format(stored), Kind: d.kind.String(), Words: d.words, Changes: d.Changes, Help: d.help}
}

// Stored is the value in force, as it is stored. If the cluster was formed
// without the setting, that is the value with which this node was started.
func Stored(c *local.Config, v *state.ControlView, d *Def) string {
	switch d.Name {
	case "shards":
		return strconv.FormatUint(uint64(v.Shards), 10)
	case "replicas":
		return strconv.FormatUint(uint64(v.Replicas), 10)
	}
	if s := InForce(v.Settings, v.FeatureLevel, d.Key); s != "" {
		return s
	}
	if d.absent != "" {
		return d.absent
	}
	for _, s := range Configured(c) {
		if s.Key == d.Key {
			return s.Value
		}
	}
	return ""
}

// KeepFormed keeps the value with which the cluster was formed, for settings by which shards decide. On
// the first change of such a setting, it appends a command that stores the old value under FormedPrefix.
// LeaseBound needs the first lease.lost_after in the same way. For a default that has changed, the key
// shows that an operator has chosen the value.
func (d *Def) KeepFormed(dst []byte, v *state.ControlView) []byte {
	dst = settleDefaults(dst, v, d.Key)
	if _, kept := v.Settings[FormedPrefix+d.Key]; kept || !d.shard && d.Key != KeyLeaseLost && newDefaultOf(d.Key) == nil {
		return dst
	}
	formed, existed := v.Settings[d.Key]
	if !existed {
		formed = FormedAbsent
	}
	return command.AppendSet(dst, &command.Set{Setting: command.Setting{Key: FormedPrefix + d.Key, Value: formed}})
}

// Judge checks a change that an operator wants. It returns the setting and the
// value to store, or a view.Refusal that says what is wrong.
func Judge(name, value string) (d Def, stored string, err error) {
	d, ok := named(strings.TrimPrefix(name, "settings."))
	switch removed := view.RemovedSetting(strings.TrimPrefix(name, "settings.")); {
	case removed != "":
		return d, "", view.Refuse(view.CodeInvalid, "%s", removed)
	case name == "acl.default" || name == "acl.filters":
		return d, "", view.Refuse(view.CodeInvalid, "%s is part of the ACL: flotilla acl apply --%s %s",
			name, strings.TrimPrefix(name, "acl."), value)
	case !ok:
		return d, "", view.Refuse(view.CodeInvalid, "there is no setting %q: list the settings with flotilla settings ls or GET /api/v1/settings", name)
	case d.Name == "shards":
		return d, "", view.Refuse(view.CodeConflict, "shards cannot be set after bootstrap: add shards with flotilla group grow --to N")
	case d.Changes == ChangesNever:
		return d, "", view.Refuse(view.CodeConflict, "%s is fixed at bootstrap and cannot be changed: another value requires a new cluster", d.Name)
	}
	if stored, err = d.parse(value); err != nil {
		return d, "", view.Refuse(view.CodeInvalid, "%s: %v", d.Name, err)
	}
	return d, stored, nil
}

// Check judges a value of a configuration file as Judge would. Settings that are
// decided when a cluster is formed have rules of their own, in Config.Validate. So do
// replicas, lease.renew and lease.lost_after, whose values in existing files must stay valid.
func Check(name, value string) error {
	d, ok := named(name)
	if !ok {
		return fmt.Errorf("%w: there is no setting %q", local.ErrConfig, name)
	}
	if d.Changes == ChangesNever || d.Key == KeyReplicas || d.Key == KeyLeaseRenew || d.Key == KeyLeaseLost {
		return nil
	}
	_, err := d.parse(value)
	return err
}

// Limits returns the limits for clients that connect now.
func Limits(c *local.Config, v *state.ControlView) session.Limits {
	num := func(key string) int64 {
		i, _ := strconv.ParseInt(Stored(c, v, &Def{Key: key}), 10, 64) // the control leader has checked it
		return i
	}
	slowAfterS, _ := strconv.Atoi(Stored(c, v, &Def{Key: keySlowAfterS, absent: slowAfterAbsent()})) // as in num
	return session.Limits{
		MaxPacketSize: uint32(min(num(keyMaxPacket), session.MaxPacket)),
		MaxQoS:        byte(num(KeyMaxQoS)), RetainAvailable: Stored(c, v, &Def{Key: keyRetain}) == "true",
		ReceiveMaximum: uint16(num(keyReceiveMax)), TopicAliasMaximum: uint16(num(keyAliases)), MaxKeepAlive: time.Duration(num(KeyKeepAliveS)) * time.Second,
		MaxTopicBytes: int(num(keyTopicBytes)), MaxTopicLevels: int(num(keyTopicLevels)), MaxSubscriptions: int(num(KeyMaxSubscriptions)),
		MaxSessionExpiry: time.Duration(num(keySessionExpiryS)) * time.Second,
		MaxInflight:      uint16(num(keyMaxInflight)), TCPKeepAlive: time.Duration(num(keyTCPProbeS)) * time.Second,
		ShareStrategy: Current(v).ShareStrategy, SlowAfter: time.Duration(slowAfterS) * time.Second,
		NoTopicAliases: clientList(v.Settings[keyNoAliases]), BridgeClients: clientList(v.Settings[keyBridgeClients]),
		CopyPerSubscription: clientList(InForce(v.Settings, v.FeatureLevel, keyCopies)),
	}
}

// slowAfterAbsent is the stored form of the default of mqtt.slow_after.
func slowAfterAbsent() string { return strconv.Itoa(int(session.DefaultSlowAfter / time.Second)) }

// LeaseLength is how long a lease lasts without renewal. It is the same for the whole
// cluster, whatever a node's file says, because the control leader counts by it, too.
func LeaseLength(c *local.Config, v *state.ControlView) time.Duration {
	return millisOf(v, KeyLeaseLost, c.Lease.LostAfter)
}

// LeaseRenew is how often a node renews its lease. It comes from the cluster as
// well: a node with a long interval of its own could lose a short lease.
func LeaseRenew(c *local.Config, v *state.ControlView) time.Duration {
	return millisOf(v, KeyLeaseRenew, c.Lease.Renew)
}

// millisOf returns a setting that is stored in milliseconds. It returns own if
// the cluster was formed without the setting.
func millisOf(v *state.ControlView, key string, own time.Duration) time.Duration {
	ms, err := strconv.ParseInt(v.Settings[key], 10, 64)
	if err != nil || ms <= 0 {
		return own
	}
	return time.Duration(ms) * time.Millisecond
}
