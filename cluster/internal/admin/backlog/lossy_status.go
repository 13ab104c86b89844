package backlog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// LossyReport has the declared queues that accept QoS 0 workers or delete rejected jobs, in the shards that one node leads.
type LossyReport struct {
	// Queues names at most maxReported of them as the hint does, and Others counts the rest.
	Queues []string `json:"queues,omitempty"`
	Others int      `json:"others,omitempty"`
}

// lossyReport reads the latest sample, without the shards that this node no longer leads.
func (s *sampler) lossyReport() (r LossyReport) {
	sa, led := s.last.Load(), s.led()
	for i := range sa.lossy {
		switch q := &sa.lossy[i]; {
		case !slices.Contains(led, sa.sources[q.shard]):
		case len(r.Queues) < maxReported:
			p := deadPartition(q.Key, 0)
			name := fmt.Sprintf("%q on %q", p.Name, p.Filter)
			if p.Tenant != command.DefaultTenant {
				name += " of tenant " + p.Tenant
			}
			r.Queues = append(r.Queues, name)
		default:
			r.Others++
		}
	}
	return r
}

// LossyHint describes the reports of all nodes in one sentence. It returns "" if they are empty.
func LossyHint(reports []LossyReport) string {
	var names []string
	others := 0
	for _, r := range reports {
		names, others = append(names, r.Queues...), others+r.Others
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) == 0 { // during a change of leader, two nodes can report the same queue
		return ""
	}
	if others += max(0, len(names)-maxSummarized); others > 0 {
		names = append(names[:min(len(names), maxSummarized)], fmt.Sprintf("%d more", others))
	}
	return "some queues accept QoS 0 workers or delete rejected jobs (" + strings.Join(names, ", ") +
		"): change each with flotilla queue set NAME --refuse-qos0 --dead-letter-rejected"
}
