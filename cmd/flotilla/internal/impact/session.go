package impact

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxSessions is one page. Each further page would make every shard scan its sessions again.
	maxSessions = 1000

	sharedMessages = "Messages of a shared subscription return to its queue, except QoS 2 messages that may have been sent."
)

// Purge describes the purge of a session queue.
func Purge(ctx context.Context, api *client.Client, id string) Lines {
	s, err := api.Session(ctx, id)
	return append(Lines{
		"This permanently deletes the queued messages, including those that were sent but not acknowledged.",
		"Messages of shared subscriptions, QoS 2 handshakes and in-flight payloads of 512 KiB or more remain.",
		"The session, its subscriptions and its connection are kept.",
	}, queue(&s, err)...)
}

func queue(s *view.Session, err error) Lines {
	var depth any = s.InboxDepth
	if !s.Durable {
		depth = unknown // a clean session has its queue in the connection, which does not report its length
	}
	return Lines{figure("Queued messages", depth, err), figure("Of these, sent but not acknowledged", s.Inflight, err)}
}

// Session describes the deletion of a session.
func Session(ctx context.Context, api *client.Client, id string) Lines {
	s, err := api.Session(ctx, id)
	out := append(Lines{
		"This permanently deletes the session with its subscriptions and all queued and unacknowledged messages.",
		"The client is disconnected, and a pending will is published. Retained messages are kept.",
		sharedMessages, lastMember, figure("Subscriptions", s.Subscriptions, err),
	}, queue(&s, err)...)
	return append(out, shareFigures(deserted(ctx, api, "", "", id))...)
}

// Unsubscribe describes the removal of a subscription.
func Unsubscribe(ctx context.Context, api *client.Client, id, filter string) Lines {
	const removes = "This deletes one subscription. The client is not notified, and may subscribe again."
	name, inner, shared, err := router.SplitShare(router.CanonicalFilter(filter))
	if err != nil || !shared {
		return Lines{removes, "Messages that are already queued are kept."}
	}
	return append(Lines{removes, "The client keeps the messages that it may already have been sent.", lastMember},
		shareFigures(deserted(ctx, api, name, inner, id))...)
}

// User describes the removal of a user.
func User(ctx context.Context, api *client.Client, name string) Lines {
	owned := view.Selection{Sort: "-inbox_depth", Filters: []string{"username=" + name}}
	list, err := api.SelectSessions(ctx, owned, maxSessions)
	var queued uint64
	ids, more := make([]string, len(list.Items)), list.Meta.NextCursor != ""
	for i := range list.Items {
		ids[i] = list.Items[i].ClientID
		queued += list.Items[i].InboxDepth
	}
	messages := fmt.Sprint(queued)
	if more || slices.ContainsFunc(list.Items, func(s view.Session) bool { return !s.Durable }) {
		messages = "at least " + messages
	}
	out := Lines{
		"This permanently deletes the user and its sessions with all queued and unacknowledged messages.",
		"Its clients are disconnected without their wills. Retained and delayed messages and ACL rules are kept.",
		sharedMessages, lastMember, figure("Sessions", total(list), err), figure("Queued messages", messages, err),
	}
	if err != nil || more {
		return append(out, shareFigures(0, 0, errIncomplete)...)
	}
	return append(out, shareFigures(deserted(ctx, api, "", "", ids...))...)
}

func shareFigures(shares int, queued uint64, err error) Lines {
	return Lines{figure("Shared subscriptions deleted", shares, err), figure("Messages in their queues", queued, err)}
}

// deserted counts the shared subscriptions that the broker deletes when these clients leave, and their messages.
// An empty name and filter select all shared subscriptions.
func deserted(ctx context.Context, api *client.Client, name, filter string, leaving ...string) (int, uint64, error) {
	list, err := api.Shares(ctx, name, filter, client.ListOptions{})
	if err != nil {
		return 0, 0, err
	}
	shares, queued := 0, uint64(0)
	leaves := func(m view.ShareMember) bool { return slices.Contains(leaving, m.ClientID) }
	for i := range list.Items {
		s := &list.Items[i]
		if s.KeepS > 0 || !slices.ContainsFunc(s.Members, leaves) {
			continue
		}
		stays, err := anySubscribed(ctx, api, router.JoinShare(s.Name, s.Filter), slices.DeleteFunc(s.Members, leaves))
		if err != nil {
			return 0, 0, err
		}
		if !stays {
			shares, queued = shares+1, queued+s.Queue
		}
	}
	return shares, queued, nil
}

// anySubscribed reports whether one of the members still has the subscription. A member that has unsubscribed is
// listed until it has acknowledged its messages, but does not keep the shared subscription alive.
func anySubscribed(ctx context.Context, api *client.Client, filter string, members []view.ShareMember) (bool, error) {
	for _, m := range members {
		q := client.SubscriptionQuery{Client: m.ClientID, Filter: filter}
		if subs, err := api.Subscriptions(ctx, q, client.ListOptions{}); err != nil || len(subs.Items) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}
