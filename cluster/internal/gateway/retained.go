package gateway

import (
	"context"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Retained implements session.Retained. One page is read from every shard that
// may hold matches, merged in topic order.
func (gw *Gateway) Retained(ctx context.Context, q session.RetainedQuery) (session.RetainedPage, error) {
	if q.Tenant == "" && isSysFilter(q.Filter) { // the figures of the broker belong to the default tenant
		return gw.sysRetained(ctx, q)
	}
	if local.Planted("lookup-without-tenant") {
		q.Tenant = ""
	}
	return gw.retainedPage(ctx, q)
}

// retainedPage returns a page of the retained messages that clients have published.
func (gw *Gateway) retainedPage(ctx context.Context, q session.RetainedQuery) (session.RetainedPage, error) {
	if !gw.Serves() {
		return session.RetainedPage{}, session.ErrUnavailable
	}
	infos, next, horizon, err := gw.retained.Page(ctx, &q, false)
	if err != nil {
		return session.RetainedPage{}, fmt.Errorf("%w: %w", session.ErrUnavailable, err)
	}
	page := session.RetainedPage{Msgs: make([]command.Message, 0, len(infos)), Next: next, Horizon: horizon}
	for i := range infos {
		m := infos[i].Msg
		m.HasExpiry = infos[i].ExpiresAt != 0
		if m.HasExpiry {
			left := infos[i].ExpiresAt - infos[i].Now
			if left <= 0 {
				continue
			}
			m.Expiry = uint32((left + 999) / 1000)
		}
		if m.Body.Size != 0 { // copy the payload: it may be replaced before it is sent
			m.Content = gw.payloads.RetainedContent(q.Tenant, &m)
			if err := gw.payloads.Keep(&m); err != nil {
				return session.RetainedPage{}, fmt.Errorf("%w: %w", session.ErrUnavailable, err)
			}
		}
		page.Msgs = append(page.Msgs, m)
		if m.Body.Size != 0 && i < len(infos)-1 { // one large payload to a page
			page.Next = string(m.Topic)
			break
		}
	}
	return page, nil
}

// Probe implements session.Retained.
func (gw *Gateway) Probe(ctx context.Context, tenant string, filters []string) (session.Horizon, []bool, error) {
	sys := func(f string) bool { return tenant == "" && isSysFilter(f) }
	unstored := func(f string) bool { return sys(f) && !findsBridges(f) }
	horizon, found, err := gw.retained.Probe(ctx, tenant, slices.DeleteFunc(slices.Clone(filters), unstored))
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", session.ErrUnavailable, err)
	}
	mayMatch := make([]bool, len(filters))
	for i, f := range filters {
		if mayMatch[i] = sys(f) || local.Planted("lookup-without-tenant"); !unstored(f) {
			mayMatch[i], found = mayMatch[i] || found[0], found[1:]
		}
	}
	return horizon, mayMatch, nil
}
