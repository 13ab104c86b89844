package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
)

// addPartitions turns the home of a partitioned shared subscription into the sum of all its partitions.
func (ad *Admin) addPartitions(ctx context.Context, home *view.Share) error {
	count := home.Partitions
	if count < 2 {
		home.Partitions = 1 // a shard reports 0 for a single queue
		return nil
	}
	tenant, filter := view.TenantOf(ctx), router.JoinShare(home.Name, home.Filter)
	home.Queues = []view.ShareQueue{queueOf(0, home)}
	for i := 1; i < count; i++ {
		key := router.Partition{Index: uint16(i), Count: uint16(count)}.Key(filter)
		shard := ad.gateway.ShardOf(tenant, key)
		part, _, err := ad.findShare(ctx, tenant, key)
		if errors.Is(err, view.ErrNotFound) { // it is being created or deleted
			part, err = view.Share{Shard: shard}, nil
		}
		if err != nil {
			return fmt.Errorf("read partition %d of shared subscription %q in shard %d: %w", i, home.Name, shard, err)
		}
		home.Queues = append(home.Queues, queueOf(i, &part))
		home.Queue += part.Queue
		home.QueueBytes += part.QueueBytes
		home.Assigned += part.Assigned
		if sum, d := home.Declared, part.Declared; sum != nil && d != nil {
			sum.DeadLetters += d.DeadLetters
			sum.DeadLetterBytes += d.DeadLetterBytes
			sum.Duplicates += d.Duplicates
			sum.Rejected += d.Rejected
			sum.SentQoS0 += d.SentQoS0
			sum.Retrying += d.Retrying
			if sum.Paused = sum.Paused || d.Paused; d.Blocked > sum.Blocked {
				sum.BlockingKey, sum.Blocked = d.BlockingKey, d.Blocked
			}
		}
		home.Members = addMembers(home.Members, part.Members)
	}
	return nil
}

func queueOf(partition int, s *view.Share) view.ShareQueue {
	return view.ShareQueue{Partition: partition, Shard: s.Shard, Queue: s.Queue, QueueBytes: s.QueueBytes, Assigned: s.Assigned}
}

// addMembers adds the members of a partition to a list that is sorted by client ID.
func addMembers(sum, members []view.ShareMember) []view.ShareMember {
	for _, m := range members {
		at, found := slices.BinarySearchFunc(sum, m.ClientID, func(o view.ShareMember, id string) int {
			return strings.Compare(o.ClientID, id)
		})
		if !found {
			sum = slices.Insert(sum, at, m)
			continue
		}
		sum[at].Room += m.Room
		sum[at].Assigned += m.Assigned
	}
	return sum
}

// takingGroups returns the shares of a route that take a topic, under their plain names.
func takingGroups(groups []router.ShareGroup, topic string) (out []router.ShareGroup) {
	for _, g := range groups {
		if name, p := router.CutPartition(g.Name); p.TakesFor(name, []byte(topic)) {
			out = append(out, router.ShareGroup{Name: name, Nodes: g.Nodes})
		}
	}
	return out
}
