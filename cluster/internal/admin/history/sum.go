package history

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// History returns the samples of the cluster or of one node, including those of nodes that are gone. It needs
// no majority.
func (r *Recorder) History(ctx context.Context, q view.HistoryQuery) (view.History, error) {
	members := r.members()
	nodes := members
	if q.Node != "" {
		nodes = slices.DeleteFunc(slices.Clone(members), func(id string) bool { return id != q.Node })
	}
	w := windowOf(time.UnixMilli(r.peers.Now()), q.Span, q.Step)
	var archives [][]sample
	var archiveErr error
	var wg sync.WaitGroup
	wg.Go(func() {
		permanent := slices.DeleteFunc(slices.Clone(members), command.Ephemeral)
		archives, _, archiveErr = gather[[]sample](ctx, r, permanent, wire.AskArchive, archiveQuery{w, q.Node})
	})
	rings, missing, err := gather[[]sample](ctx, r, nodes, wire.AskHistory, w)
	wg.Wait()
	h := sum(w, rings, archives...)
	if len(nodes) == 0 && len(h.Points) == 0 {
		return view.History{}, view.Refuse(view.CodeNotFound, "there is no node %s", q.Node)
	}
	h.Missing = missing
	return h, errors.Join(err, archiveErr)
}

func (r *Recorder) answerHistory(_ context.Context, d *wire.Dec) ([]byte, error) {
	var w window
	if json.Unmarshal(d.B, &w) != nil || !w.valid() {
		return nil, wire.ErrMalformed
	}
	return json.Marshal(r.ring.steps(w))
}

// nodeSeconds returns how much of a step the samples cover.
func nodeSeconds(samples ...*sample) (seconds float64) {
	for _, s := range samples {
		seconds += cmp.Or(s.NodeSeconds, s.Seconds)
	}
	return seconds
}

// sum adds up the steps of the nodes' rings. An archive's step replaces that sum unless it covers less.
func sum(w window, rings [][]sample, archives ...[]sample) view.History {
	const roundoff = 0.001 // sources add the same seconds in different orders
	all := counts{Dropped: reasons{}, Refused: reasons{}}
	steps := map[int64][]*sample{}
	for _, part := range rings {
		for i := range part {
			s := &part[i]
			steps[s.AtMS] = append(steps[s.AtMS], s)
		}
	}
	for _, part := range archives {
		for i := range part {
			if s := &part[i]; nodeSeconds(s)+roundoff >= nodeSeconds(steps[s.AtMS]...) {
				steps[s.AtMS] = []*sample{s}
			}
		}
	}
	h := view.History{
		From: time.UnixMilli(w.FromMS).UTC(), To: time.UnixMilli(w.ToMS).UTC(), StepS: int(w.StepMS / 1000),
		Points: make([]view.HistoryPoint, 0, len(steps)), Dropped: all.Dropped, Refused: all.Refused,
	}
	for _, at := range slices.Sorted(maps.Keys(steps)) {
		h.Points = append(h.Points, point(steps[at]))
		for _, s := range steps[at] {
			all.add(&s.counts)
		}
	}
	return h
}

// point joins what the nodes say of one step. Each node's rate is of the seconds that it has sampled.
func point(nodes []*sample) view.HistoryPoint {
	p := view.HistoryPoint{At: time.UnixMilli(nodes[0].AtMS).UTC()}
	var all counts
	var cores float64
	for _, s := range nodes {
		all.add(&s.counts)
		p.MessagesIn = rounded(p.MessagesIn + float64(s.In)/s.Seconds)
		p.MessagesOut = rounded(p.MessagesOut + float64(s.Out)/s.Seconds)
		p.BytesIn = rounded(p.BytesIn + float64(s.BytesIn)/s.Seconds)
		p.BytesOut = rounded(p.BytesOut + float64(s.BytesOut)/s.Seconds)
		p.Clients += s.Clients
		p.Queued += s.Queued
		p.MemoryBytes += s.Memory
		p.OpenFiles += s.Files
		cores += s.CPU / s.Seconds
	}
	if cores > 0 || p.MemoryBytes > 0 { // the stored samples of an older version have neither
		p.CPUCores = new(rounded(cores))
	}
	p.Ack, p.Delivery = all.Ack.latency(), all.Delivery.latency()
	return p
}
