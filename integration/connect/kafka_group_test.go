package connect

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// expireSilentMembers removes the members of a group that send no heartbeats, as Kafka does. kfake starts a
// member's session timer only when a reply reaches its connection. A member that is killed while it joins would
// therefore keep its partitions forever.
func expireSilentMembers(t *testing.T, c *kfake.Cluster, client *kgo.Client, group string) {
	var heard sync.Map // the time of the last heartbeat, by member ID
	c.ControlKey(int16(kmsg.Heartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) {
		heard.Store(req.(*kmsg.HeartbeatRequest).MemberID, time.Now())
		return nil, nil, false // kfake answers as usual
	})
	var loop sync.WaitGroup
	t.Cleanup(loop.Wait)
	loop.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; harness.Pause(ctx, time.Second) {
			described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, client)
			if err != nil || len(described.Groups) != 1 {
				continue // a fault has cut the connection
			}
			for _, m := range described.Groups[0].Members {
				last, _ := heard.LoadOrStore(m.MemberID, time.Now())
				if described.Groups[0].State != "Stable" || time.Since(last.(time.Time)) < 2*beyondSession {
					continue
				}
				t.Logf("kfake has not expired the silent member %s", m.MemberID)
				leave := kmsg.LeaveGroupRequest{Group: group, MemberID: m.MemberID}
				leave.Members = []kmsg.LeaveGroupRequestMember{{MemberID: m.MemberID}}
				_, _ = leave.RequestWith(ctx, client) // the next round repeats it
			}
		}
	})
}

// describeGroup lists the members of a consumer group with their partitions, and its committed offsets. They tell
// a partition that nobody reads from records that were committed and lost.
func describeGroup(ctx context.Context, client *kgo.Client, group string) string {
	described, err := (&kmsg.DescribeGroupsRequest{Groups: []string{group}}).RequestWith(ctx, client)
	if err != nil {
		return err.Error()
	}
	text := ""
	for _, g := range described.Groups {
		text += fmt.Sprintf("group %s is %s", g.Group, g.State)
		for _, m := range g.Members {
			var assigned kmsg.ConsumerMemberAssignment
			err := assigned.ReadFrom(m.MemberAssignment)
			text += fmt.Sprintf("\nmember %s has %v, error %v", m.MemberID, assigned.Topics, err)
		}
	}
	offsets, err := (&kmsg.OffsetFetchRequest{Group: group}).RequestWith(ctx, client)
	if err != nil {
		return text + "\n" + err.Error()
	}
	for _, topic := range offsets.Topics {
		for _, p := range topic.Partitions {
			text += fmt.Sprintf("\npartition %d is committed up to %d", p.Partition, p.Offset)
		}
	}
	return text
}
