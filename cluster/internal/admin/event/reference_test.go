package event

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
)

const referenceIntro = `# Events reference

You can follow events with ~flotilla events~, at ~/api/v1/events~, in the [dashboard](../dashboard.md) or through
[webhooks](../webhooks.md). Event names are stable. Filters accept a name, such as ~node.down~, or a category,
such as ~node~. Events on the MQTT topics under ~$SYS/clients/~ have [their own format](../presence.md).

## Events

The table lists each event's main fields besides ~id~, ~type~, ~at~, ~node~ and ~message~. Empty fields are
omitted, so events of the default tenant have no ~tenant~. In ~raft.replica_promoted~ and
~raft.replica_removed~, ~peer~ is the node of the replica, and ~node~ is the node that made the change.

`

// eventFields returns the fields of each event, by name or else by category.
func eventFields() map[string]string {
	const connection = "tenant client user peer listener epoch incarnation"
	return map[string]string{
		"cluster.formed": "data.cluster_id",
		"node":           "", "node.joining": "data.addr", "node.joined": "data.cluster_id",
		"node.up": "data.incarnation data.version", "node.down": "data.incarnation",
		"operation":        "operation data.kind data.done data.total",
		"operation.failed": "operation data.kind data.done data.total data.error",
		"settings.changed": "data.key data.from data.to",
		"token":            "data.token data.uses", "token.revoked": "data.token",
		"apikey.created": "data.key data.name data.role data.scopes data.expires_at",
		"apikey.revoked": "data.key data.name",
		"raft":           "group peer", "raft.replica_added": "group",
		"raft.leader_elected": "group term", "raft.leadership_lost": "group term",
		"site.promoted":       "data.site",
		"shard.split":         "group data.child data.first_slot data.last_slot",
		"shard.split_aborted": "group reason data.child data.first_slot data.last_slot",

		"lease": "data.incarnation", "guard.refused": "reason peer", "alarm": "data.alarm",
		"listener": "listener data.addr", "listener.down": "listener data.addr data.err",
		"server": "", "server.start": "data.cluster_addr data.version",
		"storage.failstop": "data.err", "config.settings_differ": "data.key data.source",
		"tls.reloaded": "data.not_after data.serial", "tls.reload_failed": "data.err",
		"tls.expiring":     "data.file data.not_after",
		"backup.completed": "data.file data.bytes data.took", "backup.failed": "reason",
		"client": connection + " reason", "client.connected": connection,
		"client.subscribed":   connection + " filter",
		"client.unsubscribed": connection + " filter",
		"client.denied":       "tenant client user reason filter",
		"client.rejected":     "tenant client user peer listener reason",
		"client.flapping":     "tenant client user peer data.peer_before",
		"user.changed":        "tenant reason user data.added data.replaced",
		"acl.changed":         "tenant reason", "tenant.changed": "tenant reason",
		"ban.changed": "tenant reason data.subject", "quota.reached": "tenant reason data.limit",
		"topic.changed":   "tenant reason data.id",
		"session.created": connection, "session.resumed": connection,
		"session": "tenant client group", "inbox.full": "tenant client group",
		"queue.dead_letters": "tenant filter data.queue data.dead_letters",
		view.EventLost:       "reason data.missed",
	}
}

func TestReferenceIsCurrent(t *testing.T) {
	page := strings.ReplaceAll(referenceIntro, "~", "`") + reference.Header("Event", "When it happens", "Fields")
	types, known := Types(), eventFields()
	for _, name := range slices.Sorted(maps.Keys(types)) {
		fields, ok := known[name]
		if !ok {
			category, _, _ := strings.Cut(name, ".")
			if fields, ok = known[category]; !ok {
				t.Errorf("add the fields of %s to eventFields", name)
			}
		}
		when := strings.ToUpper(types[name][:1]) + types[name][1:] + "."
		page += reference.Row(reference.Code(name), when, reference.Code(strings.ReplaceAll(fields, " ", "`, `")))
	}
	page += "\n## Fields\n\n" + reference.Header("Field", "Meaning")
	for _, f := range reflect.VisibleFields(reflect.TypeFor[view.Event]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Tag.Get("doc") == "" {
			t.Errorf("view.Event.%s has no doc tag", f.Name)
		}
		page += reference.Row(reference.Code(name), reference.Text(f.Tag.Get("doc")))
	}
	reference.Check(t, "events.md", page)
}
