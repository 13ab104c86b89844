package event

import (
	"maps"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Types maps the name of every event to a description of when it happens. Some descriptions also serve as
// log messages.
func Types() map[string]string {
	all := clusterTypes()
	maps.Copy(all, clientTypes())
	return all
}

func clusterTypes() map[string]string {
	return map[string]string{
		"cluster.formed":         "the cluster was bootstrapped",
		"node.joining":           "a node was admitted to the cluster",
		"node.joined":            "a node finished starting and accepts clients",
		"node.promoted":          "a joining node caught up and became a full member",
		"node.up":                "a node registered with the cluster, after it started or lost its node lease",
		"node.down":              "a node is down because its node lease expired or it gave the lease up",
		"node.unfit":             "a fault cost a node its leaderships, its readiness or its clients",
		"node.fit":               "a node recovered from a fault and is back in full service",
		"node.draining":          "a node started to drain",
		"node.drained":           "a node finished draining",
		"node.ready":             "a node returned to service after a drain or a cancelled removal",
		"node.removing":          "the removal of a node started",
		"node.removed":           "a node was removed permanently",
		"node.forgotten":         "an ephemeral gateway that is gone was deleted from the list of members",
		"operation.started":      "an operation started",
		"operation.progress":     "an operation made progress",
		"operation.done":         "an operation finished",
		"operation.failed":       "an operation failed",
		"operation.cancelled":    "an operation was cancelled",
		"settings.changed":       "a cluster setting changed",
		"token.created":          "a join token was created",
		"token.used":             "a node joined with a join token",
		"token.revoked":          "a join token was revoked or removed",
		"apikey.created":         "an API key was created",
		"apikey.revoked":         "an API key was revoked",
		"site.promoted":          "a site was promoted, and continues without the other one",
		"shard.split":            "a shard was split, and a new shard took over half of its slots",
		"shard.split_aborted":    "a split was aborted, and the shard keeps all its slots",
		"raft.leader_elected":    "this node became the leader of a Raft group",
		"raft.leadership_lost":   "this node stopped being the leader of a Raft group",
		"raft.replica_added":     "a replica was assigned to a node",
		"raft.replica_promoted":  "a replica caught up and became a voter",
		"raft.replica_removed":   "a replica was removed",
		"lease.acquired":         "the node acquired its node lease and may serve clients",
		"lease.lost":             "the node lost its node lease and stopped serving clients",
		"guard.refused":          "a safety check refused a node, a connection or a data directory",
		"alarm.raised":           "an alarm became active",
		"alarm.cleared":          "an alarm cleared",
		"listener.up":            "a listener started",
		"listener.down":          "a listener failed and no longer accepts connections",
		"listener.paused":        "an operator paused a listener",
		"listener.resumed":       "an operator resumed a listener",
		"server.start":           "the process started",
		"server.drain_begin":     "the node started to disconnect its clients",
		"server.drain_end":       "the node's drain finished or was cancelled",
		"server.stop":            "the process is about to exit",
		"storage.failstop":       "storage failed, so the node stops",
		"config.settings_differ": "a setting in the node's configuration differs from the cluster's value",
		"tls.reloaded":           "certificates were reloaded",
		"tls.reload_failed":      "certificates could not be reloaded, so the old ones remain in use",
		"tls.expiring":           "a certificate expires soon",
		"backup.completed":       "this node wrote a scheduled backup",
		"backup.failed":          "a backup failed on this node",
	}
}

func clientTypes() map[string]string {
	return map[string]string{
		"client.connected":       "a client connected",
		"client.disconnected":    "a client disconnected",
		"client.rejected":        "a connection attempt was rejected",
		"client.takeover":        "another connection took over the session",
		"client.kicked":          "an operator disconnected a client",
		"client.subscribed":      "a client subscribed to a topic filter",
		"client.unsubscribed":    "a client's subscription ended",
		"client.denied":          "the ACL denied a client's publish or subscription",
		"client.throttled":       "a rate limit or a lack of disk space delays a client's publishes",
		"client.flapping":        "a client ID logs in too often",
		"user.changed":           "a user was created, changed, imported or removed",
		"acl.changed":            "the ACL changed",
		"ban.changed":            "a ban was added or removed",
		"topic.changed":          "a predefined MQTT-SN topic was set or removed",
		"tenant.changed":         "a tenant was added, changed or removed",
		"quota.reached":          "a tenant reached one of its quotas",
		"session.created":        "a persistent session was created",
		"session.resumed":        "a client resumed its persistent session",
		"session.expired":        "a persistent session expired",
		"session.ended":          "a persistent session was deleted",
		"session.will_discarded": "a will was discarded, because its client returned within mqtt.will_grace",
		"inbox.full":             "the queue of a session or a shared subscription reached its limit",
		"queue.dead_letters":     "a declared queue received dead letters, or a new shard leader found some",
		view.EventLost:           "the reader missed events that are no longer available",
	}
}
