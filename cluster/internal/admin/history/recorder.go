package history

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Recorder keeps the samples of its node, and asks the other nodes for theirs.
type Recorder struct {
	peers   *ask.Peers
	groups  *group.Set
	events  *event.Log
	metrics prometheus.Gatherer
	ring    ring
	archive *archive
	file    archiveFile
	loaded  chan struct{} // closed when the archive has been read from its file
}

// New returns a Recorder, which reads its file in the background. metrics are those of the session server.
func New(peers *ask.Peers, groups *group.Set, events *event.Log, metrics prometheus.Gatherer) *Recorder {
	r := &Recorder{
		peers: peers, groups: groups, events: events, metrics: metrics,
		archive: newArchive(), file: archiveFile{node: peers.Node}, loaded: make(chan struct{}),
	}
	peers.Go(func() {
		defer close(r.loaded)
		r.file.load(r.archive)
	})
	return r
}

// Register names the questions that a Recorder answers.
func (r *Recorder) Register(q *wire.Questions) {
	q.Handle(wire.AskHistory, r.answerHistory)
	q.Handle(wire.AskArchive, r.answerArchive)
	q.Handle(wire.AskRecentEvents, r.answerEvents)
}

// Run takes a sample whenever the wall clock reaches a multiple of the interval, until the node stops.
func (r *Recorder) Run() {
	node, every := r.peers.Node, interval.Milliseconds()
	if !command.Ephemeral(node.NodeID) { // an ephemeral gateway's data directory is deleted when it exits
		node.Go(r.collect)
	}
	var before counts
	began, cpuBefore := time.Now(), resource.CPUTime()
	for local.Sleep(node.Ctx, time.Duration(every-node.Now()%every)*time.Millisecond) == nil {
		r.groups.CountDrops()
		families, err := r.metrics.Gather()
		if err != nil {
			node.Log.Warn("skipped a history sample", zap.Error(err))
			continue
		}
		totals, clients := read(families)
		now, cpu := time.Now(), resource.CPUTime()
		s := sample{
			counts: totals.since(&before), Seconds: now.Sub(began).Seconds(), Clients: clients,
			AtMS:   node.Now() - every/2, // the middle, so that a late timer does not move it to the next step
			CPU:    rounded((cpu - cpuBefore).Seconds()),
			Memory: resource.ResidentMemory(), Files: resource.OpenFiles(),
		}
		for _, l := range r.groups.LedShards() { // only its leader counts a shard
			s.Queued += l.State.Stats().InboxMessages
		}
		r.ring.add(&s)
		before, began, cpuBefore = totals, now, cpu
	}
}

// members returns this node and all others that are not removed, sorted.
func (r *Recorder) members() []string {
	ids := []string{r.peers.NodeID}
	for id, rec := range r.groups.View().Nodes {
		if id != r.peers.NodeID && rec.State != command.NodeRemoved && !rec.Departed() {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// gather asks nodes at the same time. A node is missing if it is down or slow, or if its version does not
// know the question.
func gather[A any](ctx context.Context, r *Recorder, nodes []string, number byte, question any,
) (answers []A, missing []string, err error) {
	body, err := json.Marshal(question)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	up, got := r.groups.NodesUp(), make([]*A, len(nodes))
	var wg sync.WaitGroup
	for i, id := range nodes {
		if !slices.Contains(up, id) {
			continue
		}
		wg.Go(func() {
			if raw, err := r.peers.Ask(ctx, id, number, body); err == nil {
				got[i], _ = ask.Decode[A](raw) // nil if it is malformed
			}
		})
	}
	wg.Wait()
	missing = []string{}
	for i, a := range got {
		if a == nil {
			missing = append(missing, nodes[i])
		} else {
			answers = append(answers, *a)
		}
	}
	return answers, missing, nil
}
