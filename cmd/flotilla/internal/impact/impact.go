package impact

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	unknown = "unknown"

	cleanSessions = "Persistent sessions are kept. Clean sessions are deleted with their undelivered messages."
	lastMember    = "A shared subscription that loses its last member is deleted with its queue, unless it is persistent."
)

// Lines are sentences followed by indented counts. They may contain control characters.
type Lines []string

// figure formats one count, which is unknown if err is set.
func figure(label string, value any, err error) string {
	if err != nil {
		value = unknown
	}
	return fmt.Sprintf("  %s: %v", label, value)
}

// total returns the length of a whole list, given its first page.
func total[T any](list view.List[T]) string {
	switch {
	case list.Meta.NextCursor == "":
		return fmt.Sprint(len(list.Items))
	case list.Meta.CountHint != nil:
		return fmt.Sprint(*list.Meta.CountHint)
	}
	return unknown
}

// Share describes the deletion of a shared subscription.
func Share(ctx context.Context, api *client.Client, name, filter string) Lines {
	s, err := api.Share(ctx, name, filter)
	lines := Lines{
		"This permanently deletes the shared subscription and its queue. It is refused while there are members.",
		figure("Queued messages", s.Queue, err), figure("Members", len(s.Members), err),
	}
	if s.Declared != nil {
		lines = append(lines, figure("Dead letters", s.Declared.DeadLetters, err))
	}
	return lines
}

// PurgeQueue describes the deletion of the queued messages or the dead letters of a shared subscription.
func PurgeQueue(ctx context.Context, api *client.Client, ref view.QueueRef) Lines {
	s, err := api.Share(ctx, ref.Name, ref.Filter)
	if !ref.Dead {
		return Lines{"This permanently deletes the queued messages. Dead letters are kept.", figure("Queued messages", s.Queue, err)}
	}
	var dead uint64
	if s.Declared != nil {
		dead = s.Declared.DeadLetters
	}
	return Lines{"This permanently deletes the dead letters. Queued messages are kept.", figure("Dead letters", dead, err)}
}

// Stream describes the deletion of a stream.
func Stream(ctx context.Context, api *client.Client, name string) Lines {
	s, err := api.Stream(ctx, name)
	return Lines{"This permanently deletes the stream and its messages.", figure("Stored messages", s.Messages, err)}
}

// Retained describes the deletion of the retained messages that match a filter.
func Retained(ctx context.Context, api *client.Client, filter string) Lines {
	d, err := api.DeleteRetained(ctx, filter, true)
	return Lines{
		"This permanently deletes the retained messages. Copies that are already queued for a session are kept.",
		"Current subscribers receive an empty message for each topic.",
		figure("Retained messages", d.Count, err),
	}
}

// Delayed describes the cancellation of the delayed messages that match a selector.
func Delayed(ctx context.Context, api *client.Client, sel view.DelayedSelector) Lines {
	d, err := api.CancelSelectedDelayed(ctx, sel, true)
	return Lines{"This permanently deletes the delayed messages without publishing them.", figure("Delayed messages", d.Count, err)}
}

// Sessions describes the deletion of the offline sessions that match a selector.
func Sessions(ctx context.Context, api *client.Client, sel view.SessionSelector) Lines {
	d, err := api.RemoveSessions(ctx, sel, true, nil)
	return Lines{
		"This permanently deletes the offline sessions with their subscriptions and queued messages.", lastMember,
		figure("Sessions", d.Count, err), figure("Subscriptions", d.Subscriptions, err), figure("Queued messages", d.Messages, err),
	}
}

// Kick describes the disconnection of the clients that match a filter.
func Kick(ctx context.Context, api *client.Client, req view.KickClients) Lines {
	op, err := api.KickClients(ctx, req, true)
	return Lines{
		"This disconnects the clients and triggers their wills.", cleanSessions, lastMember,
		figure("Connected clients", op.Total, err),
	}
}

// Tenant describes the removal of a tenant.
func Tenant(ctx context.Context, api *client.Client, name string) Lines {
	users, usersErr := api.All(ctx, client.PathUsers, url.Values{"tenant": {name}}, 1)
	streams, streamsErr := api.All(ctx, client.PathStreams, url.Values{"tenant": {name}}, 0)
	u, err := usage(ctx, api, name)
	return Lines{
		"This deletes the tenant's users, API keys, ACL rules, bans, predefined topics, sessions, streams and messages.",
		"Its clients are disconnected without their wills. Only a backup can restore the data.",
		figure("Users", total(users), usersErr), figure("Sessions", u.Sessions, err),
		figure("Shared subscriptions", u.Shares, err), figure("Queued bytes", u.InboxBytes, err),
		figure("Retained messages", u.Retained, err), figure("Streams", total(streams), streamsErr),
	}
}

// usage fails if a shard is unavailable. The usage alone would report that shard's last known counts, or zero.
func usage(ctx context.Context, api *client.Client, name string) (view.TenantUsage, error) {
	allShards := url.Values{"tenant": {name}, "sort": {"-inbox_depth"}}
	if _, err := api.All(ctx, client.PathSessions, allShards, 1); err != nil {
		return view.TenantUsage{}, err
	}
	t, err := api.Tenant(ctx, name)
	if err != nil || t.Usage == nil {
		return view.TenantUsage{}, errIncomplete
	}
	return *t.Usage, nil
}

// Node describes the removal of a node.
func Node(ctx context.Context, api *client.Client, id string) Lines {
	st, err := api.Status(ctx)
	groups := slices.DeleteFunc(st.Groups, func(g view.Group) bool { return !slices.Contains(g.Replicas, id) })
	var clients any = unknown
	// Only a node that responds has a start time.
	if i := slices.IndexFunc(st.Nodes, func(n view.Node) bool { return n.ID == id && n.StartedAt != nil }); i >= 0 {
		clients = st.Nodes[i].Clients
	}
	return Lines{
		"This disconnects the node's clients and moves its replicas. Its data directory can never rejoin.",
		cleanSessions, lastMember, figure("Replicas", len(groups), err), figure("Connected clients", clients, err),
	}
}

// Rule describes the removal of an ACL rule.
func Rule(ctx context.Context, api *client.Client, id uint64) Lines {
	list, err := api.Rules(ctx)
	rule := []byte("not found")
	if i := slices.IndexFunc(list.Rules, func(r view.Rule) bool { return r.ID == id }); i >= 0 {
		rule, err = json.Marshal(list.Rules[i])
	}
	return Lines{
		"This deletes one rule. Later rules or the default action then decide access to its topics.",
		"Subscriptions and queued messages that are no longer allowed are deleted. Their number is unknown.",
		lastMember, figure("Rule", string(rule), err),
	}
}

// APIKey describes the revocation of an API key.
func APIKey(ctx context.Context, api *client.Client, name string) Lines {
	k, err := api.APIKey(ctx, name)
	keys, keysErr := api.APIKeys(ctx, client.ListOptions{})
	return Lines{
		"This permanently deletes one API key. Everything that was created with it is kept.",
		"Revoking the last key can reopen the admin API to anonymous callers.",
		figure("Role", k.Role, err), figure("API keys, including this one", total(keys), keysErr),
	}
}

// Restore describes what a restore replaces in a cluster that has no sessions and messages.
func Restore(ctx context.Context, api *client.Client) Lines {
	tenants, tenantsErr := api.Tenants(ctx, client.ListOptions{Limit: 1})
	users, usersErr := api.Users(ctx, client.ListOptions{Limit: 1})
	rules, err := api.Rules(ctx)
	return Lines{
		"The backup replaces the cluster settings, except lease.* and replicas, and the ACL if the backup has one.",
		"It also replaces users and tenants with the same names, and predefined topics with the same IDs.",
		"A cluster that has sessions or messages refuses the restore. This cluster now has:",
		figure("Tenants, including the default tenant", total(tenants), tenantsErr),
		figure("Users of the default tenant", total(users), usersErr),
		figure("ACL rules of the default tenant", len(rules.Rules), err),
	}
}
