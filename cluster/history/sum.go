package history

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
)

// History adds up what the nodes remember. It needs no majority.
func (r *Recorder) History(ctx context.Context, q view.HistoryQuery) (view.History, error) {
	nodes := r.members()
	if q.Node != "" {
		if !slices.Contains(nodes, q.Node) {
			return view.History{}, view.Refuse(view.CodeNotFound, "there is no node %s", q.Node)
		}
		nodes = []string{q.Node}
	}
	w := windowOf(time.UnixMilli(r.peers.Now()), q.Span, q.Step)
	parts, missing, err := gather[[]sample](ctx, r, nodes, wire.AskHistory, w)
	h := sum(w, parts)
	h.Missing = missing
	return h, err
}

func (r *Recorder) answerHistory(_ context.Context, d *wire.Dec) ([]byte, error) {
	var w window
	if json.Unmarshal(d.B, &w) != nil || !w.valid() {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(r.ring.steps(w))
}

// sum joins the steps of several nodes.
func sum(w window, parts [][]sample) view.History {
	all := counts{Dropped: reasons{}, Refused: reasons{}}
	steps := map[int64][]*sample{}
	for _, part := range parts {
		for i := range part {
			s := &part[i]
			steps[s.AtMS] = append(steps[s.AtMS], s)
			all.add(&s.counts)
		}
	}
	h := view.History{
		From: time.UnixMilli(w.FromMS).UTC(), To: time.UnixMilli(w.ToMS).UTC(), StepS: int(w.StepMS / 1000),
		Points: make([]view.HistoryPoint, 0, len(steps)), Dropped: all.Dropped, Refused: all.Refused,
	}
	for _, at := range slices.Sorted(maps.Keys(steps)) {
		h.Points = append(h.Points, point(steps[at]))
	}
	return h
}

// point joins what the nodes say of one step. Each node's rate is of the seconds that it has sampled.
func point(nodes []*sample) view.HistoryPoint {
	p := view.HistoryPoint{At: time.UnixMilli(nodes[0].AtMS).UTC()}
	var all counts
	for _, s := range nodes {
		all.add(&s.counts)
		p.MessagesIn = rounded(p.MessagesIn + float64(s.In)/s.Seconds)
		p.MessagesOut = rounded(p.MessagesOut + float64(s.Out)/s.Seconds)
		p.BytesIn = rounded(p.BytesIn + float64(s.BytesIn)/s.Seconds)
		p.BytesOut = rounded(p.BytesOut + float64(s.BytesOut)/s.Seconds)
		p.Clients += s.Clients
		p.Queued += s.Queued
	}
	p.Ack, p.Delivery = all.Ack.latency(), all.Delivery.latency()
	return p
}
