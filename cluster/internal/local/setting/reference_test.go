package setting

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const referenceIntro = `# Settings reference

Settings are cluster-wide values that the cluster stores. A node reads the ~settings~ section of its
configuration only once, when it bootstraps a cluster. After that, use these commands:

- ~flotilla settings ls~ lists all settings.
- ~flotilla settings get KEY~ prints one.
- ~flotilla settings set KEY VALUE~ changes one on every node, without a restart.

The defaults apply to new clusters. Keys call a session queue ~inbox~ and a shared subscription ~share~.
[Limits](../configuration.md#limits) describes what happens when a client exceeds a limit.

`

const referenceNotes = `
## Details

- ~replicas~, ~sites~, ~placement.leader_zones~: see
  [Zones and roles](../operations.md#zones-and-roles) and [Two sites](../sites.md).
- ~lease.*~: the lease settings determine how soon a failed node is detected. ~lease.renew~ must be at most a
  third of ~lease.lost_after~, which must exceed 3 × ~raft.heartbeat~ + 1 s. ~lease.routing~ must not exceed
  ~lease.lost_after~. See [Failover](../failover.md).
- ~mqtt.max_packet_size~: see [Large payloads](../clients.md#large-payloads).
- ~mqtt.max_inflight~: see [Slow and sleeping devices](../clients.md#slow-and-sleeping-devices) and
  [Messages in flight to a worker](../configuration.md#messages-in-flight-to-a-worker).
- ~mqtt.receive_maximum~: it applies only to MQTT 5 clients.
- ~mqtt.tcp_keepalive~: see [Keep alive](../clients.md#keep-alive).
- ~mqtt.slow_after~: see [Slow consumers](../monitoring.md#slow-consumers).
- ~mqtt.client_events~: see [Presence](../presence.md).
- ~inbox.overflow~, ~inbox.drop_oldest_for~: see [Session queues](../clients.md#session-queues).
- ~inbox.qos0_offline~: while it is on, persistent sessions receive QoS 0 messages only after they are committed.
  It applies only to subscriptions with QoS 1 or 2.
- ~share.strategy~: a shared subscription can [set its own](../queues.md#subscription-options). QoS 0
  messages never wait for a member, so they may go to a different member than QoS 1 and 2 messages.
- ~share.return_after~: QoS 2 messages always stay with the member to which they were sent.
- ~share.kept_overflow~: a [persistent shared subscription](../queues.md#subscription-options) is one
  whose queue outlives its members.
- ~share.partitions~: see [Partitions](../queues.md#partitions).
- ~journal.exclude_tenants~: no configuration file has this key. See [What the journal records](../history.md#message-records).
`

func TestReferenceIsCurrent(t *testing.T) {
	cfg := local.DefaultConfig()
	v := &state.ControlView{
		FeatureLevel: local.KnownFeatureLevel,

		Shards: uint32(cfg.Settings.Shards), Replicas: uint32(cfg.Settings.Replicas), Settings: map[string]string{},
	}
	for _, s := range FormedWith(&cfg) {
		v.Settings[s.Key] = s.Value
	}
	changes := map[string]string{
		ChangesLive: "Yes, immediately", ChangesConnections: "Yes, for new connections", ChangesNever: "No",
	}
	table := reference.Header("Key", "Type", "Default", "Range", "Can change", "Meaning")
	for _, d := range Defs() {
		table += reference.Row(reference.Code(d.Name), d.kind.String(), reference.Code(d.Format(Stored(&cfg, v, &d))),
			allowedValues(&d), changes[d.Changes], reference.Text(d.help))
	}
	reference.Check(t, "settings.md", strings.ReplaceAll(referenceIntro+table+referenceNotes, "~", "`"))
}

func allowedValues(d *Def) string {
	switch {
	case d.kind == kindBool:
		return "`true`, `false`"
	case d.kind == kindWord:
		return reference.Code(strings.Join(d.words, "`, `"))
	case d.kind == kindTenants:
		return "tenant names"
	case d.kind == kindClients:
		return "[clients](../configuration.md#settings-for-some-clients)"
	case d.Name == "shards":
		return fmt.Sprintf("1 to %d", local.MaxBootstrapShards)
	case d.kind == kindSites:
		return "two zones"
	case d.kind == kindZones:
		return "zones"
	}
	return d.Format(strconv.FormatUint(d.min, 10)) + " to " + d.Format(strconv.FormatUint(d.max, 10))
}
