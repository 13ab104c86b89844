package offline

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// withPartitions adds up the partitions that a shard has of a shared subscription, and lists them. first is the
// one with the lowest cursor. The others follow it directly, because their keys continue with a zero byte.
func withPartitions(m *state.Shard, first view.Share, cursor string) view.Share {
	if first.Partitions == 0 {
		return first
	}
	tenant, key, _ := strings.Cut(cursor, "\x00")
	filter, p := router.CutPartition(key)
	sum := first
	sum.Queues = []view.ShareQueue{inspectedQueue(p, &first)}
	page := report.Shares(m, m.ID(), cursor, report.SharePageMax)
	for i := range page.Items {
		key, _ = strings.CutPrefix(page.Cursors[i], tenant+"\x00")
		other, p := router.CutPartition(key)
		if other != filter {
			break
		}
		part := &page.Items[i]
		sum.Queues = append(sum.Queues, inspectedQueue(p, part))
		sum.Queue, sum.QueueBytes, sum.Assigned = sum.Queue+part.Queue, sum.QueueBytes+part.QueueBytes, sum.Assigned+part.Assigned
		for _, member := range part.Members {
			at := slices.IndexFunc(sum.Members, func(o view.ShareMember) bool { return o.ClientID == member.ClientID })
			if at < 0 {
				sum.Members = append(sum.Members, member)
				continue
			}
			sum.Members[at].Room += member.Room
			sum.Members[at].Assigned += member.Assigned
		}
	}
	slices.SortFunc(sum.Queues, func(a, b view.ShareQueue) int { return a.Partition - b.Partition })
	return sum
}

func inspectedQueue(p router.Partition, s *view.Share) view.ShareQueue {
	return view.ShareQueue{Partition: int(p.Index), Shard: s.Shard, Queue: s.Queue, QueueBytes: s.QueueBytes, Assigned: s.Assigned}
}
