package history

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// collectors is how many nodes fetch the samples of all nodes.
	collectors = 3
	// collectDelayMS is how long after the nodes take a sample the collectors fetch it. Requests include it
	// after one second.
	collectDelayMS = 500
)

// sources returns the nodes whose samples the node self archives. up is sorted, and includes self.
func sources(self string, up []string) []string {
	permanent := slices.DeleteFunc(slices.Clone(up), command.Ephemeral)
	if slices.Contains(permanent[:min(collectors, len(permanent))], self) {
		return up
	}
	return []string{self}
}

// collect fills the archive and its file until the node stops.
func (r *Recorder) collect() {
	node := r.peers.Node
	defer r.file.close()
	<-r.loaded
	for {
		added := r.fetch(sources(node.NodeID, r.groups.NodesUp()))
		r.archive.prune(node.Now())
		if len(added) > 0 {
			r.file.save(r.archive, added)
		}
		wait := intervalMS - (node.Now()-collectDelayMS)%intervalMS
		if local.Sleep(node.Ctx, time.Duration(wait)*time.Millisecond) != nil {
			return
		}
	}
}

// fetch adds the new samples of the nodes to the archive, and returns them. If a node does not answer, a later
// round fetches its samples.
func (r *Recorder) fetch(nodes []string) (added []record) {
	ctx, cancel := context.WithTimeout(r.peers.Ctx, interval/2)
	defer cancel()
	got := make([][]record, len(nodes))
	var wg sync.WaitGroup
	for i, id := range nodes {
		wg.Go(func() {
			samples := r.samplesOf(ctx, id, r.archive.wanted(id, r.peers.Now()))
			for j := range samples {
				if r.archive.add(id, &samples[j]) {
					got[i] = append(got[i], record{kindAdd, id, &samples[j]})
				}
			}
		})
	}
	wg.Wait()
	return slices.Concat(got...)
}

// samplesOf returns nil if the node does not answer.
func (r *Recorder) samplesOf(ctx context.Context, node string, w window) []sample {
	body, err := json.Marshal(w)
	if err != nil {
		return nil
	}
	raw, err := r.peers.Ask(ctx, node, wire.AskHistory, body)
	if err != nil {
		return nil
	}
	samples, err := ask.Decode[[]sample](raw)
	if err != nil {
		return nil
	}
	return *samples
}

// archiveQuery is the request wire.AskArchive. An empty Node asks for the cluster's total.
type archiveQuery struct {
	window
	Node string `json:"node,omitempty"`
}

func (r *Recorder) answerArchive(ctx context.Context, d *wire.Dec) ([]byte, error) {
	var q archiveQuery
	if json.Unmarshal(d.B, &q) != nil || !q.valid() {
		return nil, wire.ErrMalformed
	}
	select {
	case <-r.loaded:
		return json.Marshal(r.archive.steps(q.Node, q.window))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
