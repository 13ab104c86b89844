package apitest

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// ClientList implements api.ClientAdmin.
func (f *Node) ClientList(_ context.Context, q view.Query) (view.Page[view.ClientInfo], error) {
	return pageOf(f, q, f.ClientItems, func(c view.ClientInfo) string { return c.ClientID })
}

// SelectClients selects every client.
func (f *Node) SelectClients(ctx context.Context, q view.Query, _ view.Selection) (view.Page[view.ClientInfo], error) {
	return f.ClientList(ctx, q)
}

// ClientOf implements api.ClientAdmin.
func (f *Node) ClientOf(_ context.Context, id string) (view.ClientInfo, bool, error) {
	return one(f, id, f.ClientItems, func(c view.ClientInfo) string { return c.ClientID })
}

// KickClient knows only the client dev/1, as EndSession and SessionInbox do.
func (f *Node) KickClient(_ context.Context, id string, code byte) (string, bool, error) {
	f.Kicked = append(f.Kicked, code)
	return "n1", id == "dev/1", f.Err
}

// KickClients implements api.ClientAdmin.
func (*Node) KickClients(_ context.Context, req view.KickClients, dryRun bool) (view.Operation, error) {
	return view.Operation{ID: "op-9", Kind: "kick", State: view.OperationRunning, Total: uint32(len(req.Filter))}, nil
}

// RebalanceClients implements api.ClientAdmin.
func (*Node) RebalanceClients(context.Context, view.RebalanceClients, bool) (view.Operation, error) {
	return view.Operation{ID: "op-9", Kind: "client_rebalance", State: view.OperationRunning}, nil
}

// Sessions implements api.SessionAdmin.
func (f *Node) Sessions(_ context.Context, q view.Query) (view.Page[view.Session], error) {
	return pageOf(f, q, f.SessionItems, func(s view.Session) string { return s.ClientID })
}

// MatchSessions implements api.SessionAdmin.
func (f *Node) MatchSessions(_ context.Context, _ view.Query, _ view.Selection, sel view.SessionSelector) (p view.Page[view.Session], _ error) {
	_ = f.called(sel)
	return p, f.Err
}

// Session implements api.SessionAdmin.
func (f *Node) Session(_ context.Context, id string, _ bool) (view.Session, bool, error) {
	return one(f, id, f.SessionItems, func(s view.Session) string { return s.ClientID })
}

// EndSession implements api.SessionAdmin.
func (f *Node) EndSession(_ context.Context, id string) (bool, error) {
	return id == "dev/1", f.Err
}

// RemoveSessions takes two steps.
func (f *Node) RemoveSessions(_ context.Context, sel view.SessionSelector, after string, dryRun bool) (view.RemovedSessions, error) {
	_ = f.called(sel, after, dryRun)
	return view.RemovedSessions{Count: 2, NextCursor: map[string]string{"": "rest"}[after]}, f.Err
}

// Subscriptions implements api.SessionAdmin.
func (f *Node) Subscriptions(_ context.Context, q view.Query) (view.Page[view.Subscription], error) {
	return pageOf(f, q, f.SubscriptionItems, func(s view.Subscription) string { return s.ClientID + " " + s.Filter })
}

// AddSubscription implements api.SessionAdmin.
func (f *Node) AddSubscription(_ context.Context, id string, sub view.NewSubscription, _ string) (view.Subscribed, error) {
	return view.Subscribed{ClientID: id, Filter: sub.Filter, QoS: sub.QoS}, f.Err
}

// RemoveSubscription implements api.SessionAdmin.
func (f *Node) RemoveSubscription(_ context.Context, id, filter, _ string) (view.Unsubscribed, error) {
	return view.Unsubscribed{ClientID: id, Filter: filter}, f.Err
}

// SessionInbox implements api.SessionAdmin.
func (f *Node) SessionInbox(_ context.Context, id string, limit int, _ bool) ([]view.InboxMessage, bool, error) {
	if id != "dev/1" {
		return nil, false, nil
	}
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	all := []view.InboxMessage{
		{Seq: 4, Topic: "a/b", QoS: 1, State: "sent", PayloadBytes: 1, PayloadBase64: "eA==", PublishedAt: &at},
		{Seq: 5, Topic: "a/c", QoS: 2, State: "queued", PublishedAt: &at, ExpiresAt: &at},
	}
	return all[:min(limit, len(all))], true, f.Err
}

// PurgeInbox needs two requests for each purge.
func (f *Node) PurgeInbox(_ context.Context, id, by string) (view.Purged, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Calls = append(f.Calls, by)
	return view.Purged{ClientID: id, Purged: 5, More: len(f.Calls)%2 == 1}, f.Err
}

// PurgeInboxMessage implements api.SessionAdmin.
func (f *Node) PurgeInboxMessage(_ context.Context, id string, _ uint64, _ string) (view.Purged, error) {
	return view.Purged{ClientID: id, Purged: 1}, f.Err
}

// StoresIdempotencyKeys implements api.MessageAdmin.
func (f *Node) StoresIdempotencyKeys() bool { return f.StoresKeys }

// BeginPublish reports a message as replayed if an earlier one had its idempotency key.
func (f *Node) BeginPublish(_ context.Context, m *view.Message) func() (view.Published, error) {
	replayed := m.IdempotencyKey != "" &&
		slices.ContainsFunc(f.Published, func(old view.Message) bool { return old.IdempotencyKey == m.IdempotencyKey })
	f.Published = append(f.Published, *m)
	return func() (view.Published, error) {
		if m.Topic == "full" {
			return view.Published{}, view.ErrLimitExceeded
		}
		return view.Published{ReasonCode: 16, Reason: "no matching subscribers", Replayed: replayed}, f.Err
	}
}

// RetainedList implements api.MessageAdmin.
func (f *Node) RetainedList(_ context.Context, q view.Query) (view.Page[view.Retained], error) {
	return pageOf(f, q, f.RetainedItems, func(r view.Retained) string { return r.Topic })
}

// RetainedMessage implements api.MessageAdmin.
func (f *Node) RetainedMessage(_ context.Context, topic string, _ bool) (view.RetainedMessage, bool, error) {
	f.record(topic)
	for _, r := range f.RetainedItems {
		if r.Topic == topic {
			return view.RetainedMessage{Retained: r, PayloadBase64: "MjEuNQ==", Properties: view.Properties{ContentType: "text/plain"}}, true, f.Err
		}
	}
	return view.RetainedMessage{}, false, nil
}

// DeleteRetained implements api.MessageAdmin.
func (f *Node) DeleteRetained(_ context.Context, filter string, dryRun, _ bool) (view.Deleted, error) {
	if filter == "none" {
		return view.Deleted{DryRun: dryRun}, f.Err
	}
	return view.Deleted{DryRun: dryRun, Count: 1, Topics: []string{"a/b"}}, f.Err
}
