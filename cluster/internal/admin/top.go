package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/rank"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// topicsPerNode is the number of topics that each node reports. It is much larger than the result,
// because a topic that is spread over all nodes can be busy without leading on any of them.
const topicsPerNode = 1000

// topQuery asks a node for its part of a view.Top.
type topQuery struct {
	Tenant string `json:"tenant,omitempty"`
	Limit  int    `json:"limit"`
	By     string `json:"by"`
}

type topPart struct {
	Noisy  *rank.Part[view.ClientInfo] `json:"noisy"`
	Slow   *rank.Part[view.ClientInfo] `json:"slow"`
	Topics []view.BusyTopic            `json:"topics"`
	// Coverage holds noisyClient.coverage by client ID. A missing entry means 1.
	Coverage map[string]float64 `json:"coverage,omitempty"`
}

// rankings returns the empty lists of noisy clients and slow consumers.
func (q topQuery) rankings(noisyLimit int) (noisy, slow *rank.Best[view.ClientInfo], err error) {
	highest := func(field string, limit int) (*rank.Best[view.ClientInfo], error) {
		return rank.Clients().Select(rank.Query{Selection: view.Selection{Sort: "-" + field}, Limit: limit})
	}
	if noisy, err = highest(q.By+"_in_rate", noisyLimit); err != nil {
		return nil, nil, err
	}
	slow, err = highest("oldest_unacked_s", q.Limit)
	return noisy, slow, err
}

// busiest sorts topics and returns the first of them.
func (q topQuery) busiest(topics []view.BusyTopic, limit int) []view.BusyTopic {
	slices.SortFunc(topics, func(a, b view.BusyTopic) int {
		order := cmp.Compare(b.MessagesRate, a.MessagesRate)
		if q.By == view.TopByBytes {
			order = cmp.Compare(b.BytesRate, a.BytesRate)
		}
		return cmp.Or(order, strings.Compare(a.Topic, b.Topic))
	})
	return append([]view.BusyTopic{}, topics[:min(len(topics), max(limit, 1))]...)
}

// Top returns up to limit noisy clients, busy topics and slow consumers of all nodes that answer. by is
// view.TopByMessages or view.TopByBytes. It needs no quorum.
func (ad *Admin) Top(ctx context.Context, limit int, by string) (view.Top, error) {
	q := topQuery{Tenant: view.TenantOf(ctx), Limit: limit, By: by}
	noisy, slow, err := q.rankings(limit)
	if err != nil {
		return view.Top{}, err
	}
	clients, topics := noisyClients{}, map[string]view.BusyTopic{}
	missing := gatherNodes(ctx, ad, func(ctx context.Context, node string) (*topPart, error) {
		if node == ad.NodeID {
			return ad.localTop(ctx, q)
		}
		p, err := ask.JSON[topPart](ctx, ad.peers, node, wire.AskTop, q, local.ErrUnreachable)
		if err == nil && (p.Noisy == nil || p.Slow == nil) {
			err = wire.ErrMalformed
		}
		return p, err
	}, func(p *topPart) {
		clients.addPart(p)
		slow.Merge(p.Slow)
		for _, t := range p.Topics {
			t.MessagesRate = roundRate(t.MessagesRate + topics[t.Topic].MessagesRate)
			t.BytesRate = roundRate(t.BytesRate + topics[t.Topic].BytesRate)
			topics[t.Topic] = t
		}
	})
	for _, c := range clients {
		noisy.Offer(&c.ClientInfo)
	}
	return view.Top{
		NoisyClients: noisy.Page().Items, SlowConsumers: slow.Page().Items,
		BusyTopics: q.busiest(slices.Collect(maps.Values(topics)), limit),
		SlowAfterS: int64(ad.server.Limits().SlowAfter / time.Second), Missing: missing,
	}, nil
}

func (ad *Admin) localTop(ctx context.Context, q topQuery) (*topPart, error) {
	noisy, slow, err := q.rankings(max(q.Limit, clientsPerNode))
	if err != nil {
		return nil, err
	}
	offer := func(c *view.ClientInfo) {
		if c.MessagesInRate > 0 || q.By == view.TopByBytes && c.BytesInRate > 0 {
			noisy.Offer(c)
		}
	}
	closed, window := ad.closedClients(q.Tenant)
	err = ad.scanClients(ctx, q.Tenant, func(c *view.ClientInfo) {
		if _, reconnected := closed[c.ClientID]; reconnected {
			closed.add(noisyClient{*c, ad.coverage(c, window)})
		} else {
			offer(c)
		}
		if c.OldestUnackedS > 0 || c.State == view.ClientSlow {
			slow.Offer(c)
		}
	})
	if err != nil {
		return nil, err
	}
	for _, c := range closed {
		offer(&c.ClientInfo)
	}
	var topics []view.BusyTopic
	for _, t := range ad.server.TopicRates(q.Tenant) {
		topics = append(topics, view.BusyTopic{Topic: t.Topic, MessagesRate: t.MessageRate, BytesRate: t.ByteRate})
	}
	part := &topPart{Noisy: noisy.Part(), Slow: slow.Part(), Topics: q.busiest(topics, topicsPerNode)}
	part.Coverage = map[string]float64{}
	for _, c := range part.Noisy.Items {
		if _, summed := closed[c.ClientID]; !summed {
			part.Coverage[c.ClientID] = ad.coverage(&c, window)
		}
	}
	return part, nil
}

func roundRate(rate float64) float64 { return math.Round(rate*100) / 100 }

// withTraffic adds the state and the counters of the connection to its description.
func (c *clientAt) withTraffic(out view.ClientInfo) view.ClientInfo {
	out.State, out.Inflight = view.ClientUnknown, c.Inflight
	for _, n := range c.Dropped {
		out.Dropped += n
	}
	t := c.Traffic
	if t == nil {
		return out
	}
	if out.State = view.ClientOK; t.Slow {
		out.State = view.ClientSlow
	}
	out.MessagesIn, out.MessagesOut, out.BytesIn, out.BytesOut = t.MessagesIn, t.MessagesOut, t.BytesIn, t.BytesOut
	out.MessagesInRate, out.MessagesOutRate = roundRate(t.MessagesInRate), roundRate(t.MessagesOutRate)
	out.BytesInRate, out.BytesOutRate = roundRate(t.BytesInRate), roundRate(t.BytesOutRate)
	out.Denied, out.OldestUnackedS = t.Denied, int64(t.OldestUnacked/time.Second)
	return out
}

// slowReason explains why a client is in the state slow.
func slowReason(c *view.ClientInfo, limit time.Duration) string {
	waited := time.Duration(c.OldestUnackedS) * time.Second
	if limit == 0 || waited < limit {
		return "the client is slow: too many unacknowledged messages wait for it, and the node will disconnect " +
			"it unless it catches up"
	}
	return fmt.Sprintf("the client is slow: its oldest unacknowledged message has waited for %v "+
		"(mqtt.slow_after is %v), with %d in flight", waited, limit, c.Inflight)
}
