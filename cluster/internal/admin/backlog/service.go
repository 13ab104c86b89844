package backlog

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Service samples the queues that its node leads, and asks the other nodes for their samples.
type Service struct {
	peers   *ask.Peers
	groups  *group.Set
	sampler *sampler
}

// Start registers the metrics and samples until the node stops.
func Start(peers *ask.Peers, groups *group.Set, unread UnreadFn) *Service {
	s := newSampler(func() (led []source) {
		for _, l := range groups.LedShards() {
			led = append(led, source{l.State, l.Term, l.State.Generation()})
		}
		return led
	}, groups.Now, groups.Log)
	s.unread = unread
	s.reserved = func(q command.SessionKey) bool { return groups.View().Roster.Reservation(q.Tenant, q.ClientID) != nil }
	if reg := groups.Cfg.Registerer; reg != nil {
		reg.MustRegister(newCollector(s))
	}
	groups.Go(func() { s.run(groups.Ctx) })
	return &Service{peers, groups, s}
}

// DeadReport reports the dead letters in the latest sample.
func (s *Service) DeadReport() DeadReport { return s.sampler.deadReport() }

// LossyReport reports the queues in the latest sample that can lose jobs.
func (s *Service) LossyReport() LossyReport { return s.sampler.lossyReport() }

// Unreserved returns the declared queues in the latest sample that need no ACL rule for their name.
func (s *Service) Unreserved() []command.SessionKey {
	return slices.DeleteFunc(slices.Clone(s.sampler.last.Load().declared), s.sampler.reserved)
}

// Register registers the request that the service answers.
func (s *Service) Register(q *wire.Questions) {
	q.Handle(wire.AskBacklog, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		var q pastQuestion
		if json.Unmarshal(d.B, &q) != nil {
			return nil, wire.ErrMalformed
		}
		return json.Marshal(s.sampler.past.read(q))
	})
}

// History returns the past backlog of a shared subscription in the tenant of ctx.
func (s *Service) History(ctx context.Context, share *view.Share, q view.HistoryQuery) (view.QueueBacklog, error) {
	id := shareID{view.TenantOf(ctx), LabelValue(router.JoinShare(share.Name, share.Filter))}
	body, err := json.Marshal(pastQuestion{id, q.Span > fineSpan})
	if err != nil {
		return view.QueueBacklog{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	known, up := s.groups.View().Nodes, s.groups.NodesUp()
	nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(known)), func(id string) bool {
		return known[id].State == command.NodeRemoved || command.Ephemeral(id)
	})
	answers := make([]*[]partitionPast, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		if slices.Contains(up, node) {
			wg.Go(func() {
				if raw, err := s.peers.Ask(ctx, node, wire.AskBacklog, body); err == nil {
					answers[i], _ = ask.Decode[[]partitionPast](raw) // nil if it is malformed
				}
			})
		}
	}
	wg.Wait()
	var parts []partitionPast
	missing := []string{}
	for i, a := range answers {
		if a == nil {
			missing = append(missing, nodes[i])
		} else {
			parts = append(parts, *a...)
		}
	}
	out := sumPartitions(parts, max(share.Partitions, 1), time.UnixMilli(s.groups.Now()), q)
	out.Missing = missing
	return out, nil
}

// sumPartitions adds up the last measurement of each partition in each step. It omits a step that lacks one.
func sumPartitions(parts []partitionPast, partitions int, now time.Time, q view.HistoryQuery) view.QueueBacklog {
	seconds, from := int64(q.Step.Seconds()), now.Add(-q.Span).Truncate(q.Step).Add(q.Step)
	latest := map[int64]map[uint16]point{} // by step and partition
	for _, part := range parts {
		if part.Index > 0 && int(part.Count) != partitions { // of a deleted queue with the same name
			continue
		}
		for _, p := range part.Points {
			step := p.at() / seconds * seconds
			if latest[step] == nil {
				latest[step] = map[uint16]point{}
			}
			if p.at() >= latest[step][part.Index].at() {
				latest[step][part.Index] = p
			}
		}
	}
	out := view.QueueBacklog{From: from.UTC(), To: now.UTC(), StepS: int(seconds), Points: []view.BacklogPoint{}}
	for _, step := range slices.Sorted(maps.Keys(latest)) {
		if len(latest[step]) < partitions || step < from.Unix() || step > now.Unix() {
			continue
		}
		sum := view.BacklogPoint{At: time.Unix(step, 0).UTC()}
		for _, p := range latest[step] {
			sum.Messages += uint64(p[1])
		}
		out.Points = append(out.Points, sum)
	}
	return out
}
