package backlog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxReported limits the partitions with dead letters that a node names to other nodes.
	maxReported = 128
	// maxSummarized limits the queues that the cluster's status names.
	maxSummarized = 5
)

// DeadReport has the dead letters in the shards that one node leads.
type DeadReport struct {
	Partitions []DeadPartition `json:"partitions,omitempty"`
	// Others counts the dead letters of the partitions that are not named.
	Others uint64 `json:"others,omitempty"`
}

// DeadPartition has the dead letters of one partition of a queue.
type DeadPartition struct {
	view.DeadLetterQueue
	Partition int `json:"partition"`
}

// deadReport reads the latest sample, without the shards that this node no longer leads.
func (s *sampler) deadReport() (r DeadReport) {
	sa, led := s.last.Load(), s.led()
	for i := range sa.dead {
		switch q := &sa.dead[i]; {
		case !slices.Contains(led, sa.sources[q.shard]):
		case len(r.Partitions) < maxReported:
			r.Partitions = append(r.Partitions, deadPartition(q.Key, q.DeadLetters))
		default:
			r.Others += q.DeadLetters
		}
	}
	return r
}

func deadPartition(key command.SessionKey, count uint64) DeadPartition {
	whole, partition := router.CutPartition(key.ClientID)
	name, filter, _ := strings.Cut(strings.TrimPrefix(whole, "$share/"), "/")
	q := view.DeadLetterQueue{
		Tenant: command.TenantName(key.Tenant), Name: LabelValue(name), Filter: LabelValue(filter), DeadLetters: count,
	}
	q.Shortened = q.Name != name || q.Filter != filter
	return DeadPartition{q, int(partition.Index)}
}

// SummarizeDead merges the reports of all nodes. It returns nil if they have no dead letters.
func SummarizeDead(reports []DeadReport) *view.DeadLetters {
	var out view.DeadLetters
	// During a change of leader, two nodes can report the same partition.
	partitions := map[DeadPartition]uint64{}
	for _, r := range reports {
		out.Total += r.Others
		for _, p := range r.Partitions {
			key := p
			key.DeadLetters = 0
			partitions[key] = max(partitions[key], p.DeadLetters)
		}
	}
	queues := map[view.DeadLetterQueue]uint64{}
	for p, n := range partitions {
		queues[p.DeadLetterQueue] += n
		out.Total += n
	}
	if len(queues) == 0 {
		return nil
	}
	for q, n := range queues {
		q.DeadLetters = n
		out.Queues = append(out.Queues, q)
	}
	slices.SortFunc(out.Queues, func(a, b view.DeadLetterQueue) int {
		return cmp.Or(cmp.Compare(b.DeadLetters, a.DeadLetters),
			cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Filter, b.Filter))
	})
	out.Queues = out.Queues[:min(len(out.Queues), maxSummarized)]
	return &out
}

// DeadHint describes a summary in one sentence.
func DeadHint(d *view.DeadLetters) string {
	var parts []string
	others := d.Total
	for _, q := range d.Queues {
		part := fmt.Sprintf("%d in queue %q", q.DeadLetters, q.Name)
		if q.Tenant != command.DefaultTenant {
			part += " of tenant " + q.Tenant
		}
		parts, others = append(parts, part), others-q.DeadLetters
	}
	if others > 0 {
		parts = append(parts, fmt.Sprintf("%d more", others))
	}
	return "there are dead letters (" + strings.Join(parts, ", ") + "): list them with flotilla share messages NAME --dead"
}
