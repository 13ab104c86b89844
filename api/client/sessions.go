package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// pathSearch is the prefix of the lists that can be searched by text.
const pathSearch = "/api/v1/search/"

// Clients lists the connected clients.
func (c *Client) Clients(ctx context.Context, o ListOptions) (List[ClientInfo], error) {
	return listOf[ClientInfo](ctx, c, PathClients, o, nil)
}

// SearchClients lists the connected clients whose client ID, user name or address contains a text.
func (c *Client) SearchClients(ctx context.Context, text string, o ListOptions) (List[ClientInfo], error) {
	return listOf[ClientInfo](ctx, c, pathSearch+"clients", o, params("text", text))
}

// Client returns a connected client.
func (c *Client) Client(ctx context.Context, id string) (ClientInfo, error) {
	return get[ClientInfo](ctx, c, One(PathClients, id))
}

// Kick disconnects a client. reasonCode is that of the DISCONNECT in MQTT 5; 0 means Administrative action.
func (c *Client) Kick(ctx context.Context, id string, reasonCode byte) (Kicked, error) {
	return call[Kicked](ctx, c, http.MethodDelete, One(PathClients, id), params("reason_code", positive(int(reasonCode))), nil)
}

// KickClients starts to disconnect all matching clients. Follow it with Operation.
func (c *Client) KickClients(ctx context.Context, k KickClients, dryRun bool) (Operation, error) {
	return call[Operation](ctx, c, http.MethodPost, PathKick, dry(dryRun), k)
}

// ExplainClient explains why a client is or is not connected. With a topic, it also evaluates the ACL for it.
func (c *Client) ExplainClient(ctx context.Context, id, topic string) (ClientExplanation, error) {
	return call[ClientExplanation](ctx, c, http.MethodGet, One(PathExplain+"/client", id), params("topic", topic), nil)
}

// Sessions lists the sessions, without their details.
func (c *Client) Sessions(ctx context.Context, o ListOptions) (List[Session], error) {
	return listOf[Session](ctx, c, PathSessions, o, nil)
}

// SearchSessions lists the sessions whose client ID contains a text.
func (c *Client) SearchSessions(ctx context.Context, text string, o ListOptions) (List[Session], error) {
	return listOf[Session](ctx, c, pathSearch+"sessions", o, params("text", text))
}

// DeleteSession deletes a session with its queued messages, and disconnects its client.
func (c *Client) DeleteSession(ctx context.Context, id string) error {
	return c.do(ctx, http.MethodDelete, One(PathSessions, id), nil, nil)
}

// Inbox returns the oldest messages in a session queue: at most limit, or 100 if that is 0.
func (c *Client) Inbox(ctx context.Context, id string, limit int) ([]InboxMessage, error) {
	list, err := call[List[InboxMessage]](ctx, c, http.MethodGet, One(PathSessions, id)+"/inbox", params("limit", positive(limit)), nil)
	return list.Items, err
}

// Inflight is like Inbox, but returns only the messages that were sent and not yet acknowledged.
func (c *Client) Inflight(ctx context.Context, id string, limit int) ([]InboxMessage, error) {
	list, err := call[List[InboxMessage]](ctx, c, http.MethodGet, One(PathSessions, id)+"/inflight", params("limit", positive(limit)), nil)
	return list.Items, err
}

// PurgeInbox drops the messages in a session queue. It repeats the request if a long queue needs that. After an
// error, the result counts the messages that earlier requests dropped.
func (c *Client) PurgeInbox(ctx context.Context, id string) (view.Purged, error) {
	var total view.Purged
	for {
		part, err := call[view.Purged](ctx, c, http.MethodDelete, One(PathSessions, id)+"/inbox", nil, nil)
		if err != nil {
			return total, err
		}
		more := part.More && part.Purged > 0
		part.Purged += total.Purged
		if total = part; !more {
			return total, nil
		}
	}
}

// PurgeInboxMessage drops the message with a sequence number, as Inbox returns it, from a session queue.
func (c *Client) PurgeInboxMessage(ctx context.Context, id string, seq uint64) (view.Purged, error) {
	return call[view.Purged](ctx, c, http.MethodDelete, One(PathSessions, id)+"/inbox/"+strconv.FormatUint(seq, 10), nil, nil)
}

// SubscriptionQuery selects subscriptions. Empty fields select all.
type SubscriptionQuery struct {
	// Client is a client ID, Filter an exact topic filter, and Match a topic that the filter must match.
	Client, Filter, Match string
}

// Subscriptions lists subscriptions.
func (c *Client) Subscriptions(ctx context.Context, q SubscriptionQuery, o ListOptions) (List[Subscription], error) {
	return listOf[Subscription](ctx, c, PathSubscriptions, o, params("client", q.Client, "filter", q.Filter, "match", q.Match))
}

// SearchSubscriptions lists the subscriptions whose client ID or filter contains a text.
func (c *Client) SearchSubscriptions(ctx context.Context, text string, o ListOptions) (List[Subscription], error) {
	return listOf[Subscription](ctx, c, pathSearch+"subscriptions", o, params("text", text))
}

// AddSubscription subscribes a client, and returns when the subscription is in effect on every node. It uses
// QoS 1 unless sub sets QoS or AtMostOnce.
func (c *Client) AddSubscription(ctx context.Context, id string, sub view.NewSubscription) (view.Subscribed, error) {
	if sub.QoS == 0 && !sub.AtMostOnce {
		sub.QoS = 1
	}
	body := view.SubscriptionRequest{NewSubscription: sub, QoS: &sub.QoS}
	return call[view.Subscribed](ctx, c, http.MethodPost, One(PathSessions, id)+"/subscriptions", nil, body)
}

// RemoveSubscription unsubscribes a client.
func (c *Client) RemoveSubscription(ctx context.Context, id, filter string) (view.Unsubscribed, error) {
	return call[view.Unsubscribed](ctx, c, http.MethodDelete, One(PathSessions, id)+"/subscriptions", params("filter", filter), nil)
}

// Shares lists shared subscriptions. name and filter select them if they are not empty.
func (c *Client) Shares(ctx context.Context, name, filter string, o ListOptions) (List[Share], error) {
	return listOf[Share](ctx, c, PathShares, o, params("name", name, "filter", filter))
}

// SearchShares lists the shared subscriptions whose name or filter contains a text.
func (c *Client) SearchShares(ctx context.Context, text string, o ListOptions) (List[Share], error) {
	return listOf[Share](ctx, c, pathSearch+"shares", o, params("text", text))
}

// Share returns a shared subscription with its members. filter may be empty if the name is unique.
func (c *Client) Share(ctx context.Context, name, filter string) (Share, error) {
	return call[Share](ctx, c, http.MethodGet, One(PathShares, name), params("filter", filter), nil)
}

// DeleteShare deletes a shared subscription that has no members. filter may be empty if the name is unique.
func (c *Client) DeleteShare(ctx context.Context, name, filter string) error {
	return c.do(ctx, http.MethodDelete, One(PathShares, name), params("filter", filter), nil)
}

// positive formats a parameter for which 0 means the default.
func positive(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}
