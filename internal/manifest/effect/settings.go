package effect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/bytesize"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
	"github.com/flotilla-mqtt/flotilla/router"
)

// retention has the settings that decide when the broker deletes messages that it has already stored.
type retention map[string]string

func retentionKeys() []string {
	return []string{
		"inbox.max_messages", "inbox.max_bytes", "inbox.overflow", "share.max_messages", "share.max_bytes", "share.kept_overflow",
		"mqtt.max_session_expiry",
	}
}

// queueLimits apply to one kind of queue.
type queueLimits struct {
	messages, bytes uint64
	overflow        string
}

func (r retention) number(key string) uint64 {
	n, _ := bytesize.Parse(r[key]) // the cluster has formatted it
	return uint64(n)
}

// limits returns those of sessions, of shared subscriptions and of persistent shared subscriptions.
func (r retention) limits() [3]queueLimits {
	session := queueLimits{r.number("inbox.max_messages"), r.number("inbox.max_bytes"), r["inbox.overflow"]}
	share := queueLimits{cmp.Or(r.number("share.max_messages"), session.messages), cmp.Or(r.number("share.max_bytes"), session.bytes), session.overflow}
	return [3]queueLimits{session, share, {share.messages, share.bytes, r["share.kept_overflow"]}}
}

func (l queueLimits) dropsMore(old queueLimits) bool {
	return l.overflow != "refuse" && (l.overflow != old.overflow || lowers(old.messages, l.messages) || lowers(old.bytes, l.bytes))
}

func changeSettings(ctx context.Context, c *change) {
	values := bodyOf[map[string]any](c)
	if !slices.ContainsFunc(retentionKeys(), func(key string) bool { return values[key] != nil }) {
		return
	}
	old := retention{}
	each(ctx, c.tenant, client.PathSettings, nil, func(s view.Setting) { old[s.Key] = s.Value })
	next := maps.Clone(old)
	normalized, err := send[view.ChangedSettings](ctx, c.tenant, http.MethodPatch, client.PathSettings, url.Values{"dry_run": {"true"}}, c.body)
	if hasCode(err, view.CodeForbidden) { // a viewer's values count as they are written
		for key, value := range values {
			next[key] = fmt.Sprint(value)
		}
	} else {
		c.fail(err)
	}
	for _, s := range normalized.Items {
		next[s.Key] = s.Value
	}
	c.compareRetention(ctx, old, next)
}

func (c *change) compareRetention(ctx context.Context, old, next retention) {
	was, limits := old.limits(), next.limits()
	var tighter [3]bool
	for i := range limits {
		tighter[i] = limits[i].dropsMore(was[i])
	}
	oldExpiry, _ := timerange.ParseSeconds(old["mqtt.max_session_expiry"])
	expiry, _ := timerange.ParseSeconds(next["mqtt.max_session_expiry"])
	if tighter == [3]bool{} && expiry >= oldExpiry {
		return
	}
	var full amount
	var queues, queued, inFull uint64
	count := func(kind int, name string, messages, bytes uint64) {
		if !tighter[kind] && expiry >= oldExpiry {
			return
		}
		if queues, queued = queues+1, queued+messages; tighter[kind] && (messages >= limits[kind].messages || bytes >= limits[kind].bytes) {
			full.include(name)
			inFull += messages
		}
	}
	c.eachTenant(ctx, func(t *tenant) {
		each(ctx, t, client.PathSessions, nil, func(s sessionInfo) { count(0, s.ClientID, s.InboxDepth, s.InboxBytes) })
		each(ctx, t, client.PathShares, nil, func(s view.Share) {
			count(1+int(min(s.KeepS, 1)), router.JoinShare(s.Name, s.Filter), s.Queue, s.QueueBytes)
		})
	})
	c.addAny(view.MessagesDeleted, upTo(inFull), "messages dropped when the next one arrives: %s, in the queues that are then full: %s", full)
	if queues > 0 {
		c.add(view.MessagesAtRisk, exactly(queued), "sessions and queues that can overflow or expire sooner: %[2]d, with %[1]s messages", queues)
	}
}

// restore describes a cluster without sessions and messages, because any other refuses the request.
func restore(ctx context.Context, c *change) {
	var users, rules uint64
	c.eachTenant(ctx, func(t *tenant) {
		users += uint64(len(t.allUsers(ctx)))
		rules += uint64(len(get[view.RuleList](ctx, t, client.PathRules, nil).Rules))
	})
	c.access(view.AccessGained, "the users and API keys of the backup can log in, and its settings apply, except lease.* and replicas")
	c.addAny(view.AccessLost, upTo(users), "users that are replaced if the backup has the same name: %s")
	c.addAny(view.AccessLost, upTo(rules), "ACL rules that are replaced if the backup has an ACL: %s")
}
