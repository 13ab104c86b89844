package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lookup"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The requests that a holder of partitioned routes answers, and the senders of the two rare ones.

func (k *keyedRoutes) register(q *wire.Questions) {
	q.Handle(wire.AskLookup, k.answerLookup)
	q.Handle(wire.AskRoutesOf, k.answerRoutesOf)
	q.Handle(wire.AskPatterns, k.answerPatterns)
}

func (k *keyedRoutes) registerGauges(reg prometheus.Registerer) {
	if reg == nil {
		return
	}
	reg.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "flotilla_route_bytes", Help: "Estimated memory of this node's route table.",
		}, func() float64 { return float64(k.routes.Table.Bytes()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "flotilla_route_lookup_queued_bytes", Help: "Size of the messages that needed a lookup of partitioned routes and have no outcome yet.",
		}, func() float64 { return float64(k.budget.Bytes()) }),
	)
}

// answerLookup matches topics for another node. The publishes were read before the request was sent, so a
// routing lease that is valid after its arrival covers them (I5).
func (k *keyedRoutes) answerLookup(ctx context.Context, d *wire.Dec) ([]byte, error) {
	if err := k.awaitRouting(ctx); err != nil {
		return nil, err
	}
	return lookup.Answer(d, func(tenant string, topic []byte) (*router.Match, uint32, bool) {
		routing, m, partial := k.lookup(tenant, topic)
		return m, routing.Shards(), !partial
	}, k.met)
}

// TopicRoutes describes the routes that match a topic.
type TopicRoutes struct {
	Records []router.Explained `json:"records"`
	// Key is the topic's route key and Holders are the nodes that should hold its routes, if it has a key.
	Key     string   `json:"-"`
	Holders []string `json:"-"`
}

// RoutesOf returns the routes that match a topic, from a holder if this node lacks some. If no holder answers,
// it returns this node's routes together with the error. It needs no lease.
func (gw *Gateway) RoutesOf(ctx context.Context, tenant, topic string) (TopicRoutes, error) {
	out := TopicRoutes{Records: gw.routes.Table.Explain(tenant, []byte(topic))}
	plan := gw.keyed.Plan()
	if key, shard, ok := plan.Key(tenant, topic); ok {
		out.Key, out.Holders = key, plan.View.Placement[shard]
	}
	if gw.routes.Complete(tenant, []byte(topic)) {
		return out, nil
	}
	resp, err := gw.keyed.client.Call(ctx, tenant, topic, wire.AskRoutesOf, wire.Bytes(wire.Bytes(nil, tenant), topic))
	if err != nil {
		return out, err
	}
	held, err := ask.Decode[TopicRoutes](resp)
	if err == nil {
		out.Records = held.Records
	}
	return out, err
}

// holds reports whether this node has received all routes of a topic.
func (k *keyedRoutes) holds(tenant string, topic []byte) bool {
	return k.routes.Whole.Load() && k.routes.Complete(tenant, topic)
}

func (k *keyedRoutes) answerRoutesOf(_ context.Context, d *wire.Dec) ([]byte, error) {
	tenant, topic := d.String(), d.Bytes()
	if err := d.Err(); err != nil || !k.holds(tenant, topic) {
		return nil, err
	}
	return json.Marshal(TopicRoutes{Records: k.routes.Table.Explain(tenant, topic)})
}

// admitPatterns applies the limit on patterns of + wildcards to the filters whose routes this node does not
// hold. Their holders count the patterns. The SUBSCRIBE fails if no holder answers before ctx ends (I29).
func (k *keyedRoutes) admitPatterns(ctx context.Context, tenant string, subs []command.Subscription) error {
	type request struct {
		key  string
		body []byte
	}
	var requests map[uint32]request // by the shard that owns the keys
	for i := range subs {
		filter := subs[i].Filter
		if !strings.Contains(filter, "+") {
			continue
		}
		key, shard, ok := k.Plan().Key(tenant, filter)
		if !ok || k.routes.Complete(tenant, []byte(key)) {
			continue
		}
		if requests == nil {
			requests = map[uint32]request{}
		}
		r, known := requests[shard]
		if !known {
			r = request{key, wire.Bytes(wire.Bytes(nil, tenant), key)}
		}
		requests[shard] = request{r.key, wire.Bytes(r.body, filter)}
	}
	for _, r := range requests {
		resp, err := k.client.Call(ctx, tenant, r.key, wire.AskPatterns, r.body)
		for err != nil && local.Sleep(ctx, local.Poll) == nil {
			resp, err = k.client.Call(ctx, tenant, r.key, wire.AskPatterns, r.body)
		}
		if err != nil {
			return fmt.Errorf("%w: count the wildcard patterns: %w", session.ErrUnavailable, err)
		}
		if d := (wire.Dec{B: resp}); !d.Bool() {
			return session.ErrRefused(mqtt.QuotaExceeded, "the filters of all clients would have too many different patterns of + wildcards")
		}
	}
	return nil
}

func (k *keyedRoutes) answerPatterns(_ context.Context, d *wire.Dec) ([]byte, error) {
	tenant, key := d.String(), d.Bytes()
	var subs []command.Subscription
	for len(d.B) > 0 {
		subs = append(subs, command.Subscription{Filter: d.String()})
	}
	if err := d.Err(); err != nil || !k.holds(tenant, key) {
		return nil, err
	}
	return wire.Bool(nil, k.limits.AdmitPatterns(tenant, subs) == nil), nil
}
