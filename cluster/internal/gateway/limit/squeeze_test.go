package limit

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestInboxesShrinkBeforeTheDiskIsFull: with drop_oldest, and back when there is room, without flapping.
func TestInboxesShrinkBeforeTheDiskIsFull(t *testing.T) {
	const gib = 1 << 30
	groups := grouptest.Formed(t,
		command.Setting{Key: setting.KeyInboxOverflow, Value: "drop_oldest"},
		command.Setting{Key: setting.FormedPrefix + setting.KeyInboxBytes, Value: "0"}, // an operator has chosen the limit
		command.Setting{Key: setting.KeyInboxBytes, Value: fmt.Sprint(4 * gib)})
	l := New(nil, groups, nil, nil, nil)
	s := shortage{baseline: newBaseline(gib), queuesGrew: true}
	for i, c := range []struct{ free, most int64 }{
		{5 * gib, 4 * gib}, {4 * gib, 4 * gib}, {4*gib - 1, gib}, {4*gib + gib/8, gib}, {4*gib + gib/4, 4 * gib},
		{2 * gib, gib / 4}, {gib, gib / 16}, {0, gib / 16}, {2*gib + gib/8, gib / 16}, {3*gib + gib/2, gib}, {9 * gib, 4 * gib},
	} {
		l.squeeze.found.Store(s.decide(nil, 1, c.free))
		if got := l.ShardSettings(l.groups.View()).InboxMaxBytes; got != uint64(c.most) {
			t.Errorf("%d: with %d free, inboxes hold %d, want %d", i, c.free, got, c.most)
		}
	}
	for _, c := range []struct{ set, want command.ShardSettings }{
		{command.ShardSettings{InboxOverflow: command.OverflowRefuse, InboxMaxBytes: gib}, command.ShardSettings{InboxOverflow: command.OverflowRefuse, InboxMaxBytes: gib}},
		{command.ShardSettings{InboxOverflow: command.OverflowDropOldest, InboxMaxBytes: 5000}, command.ShardSettings{InboxOverflow: command.OverflowDropOldest, InboxMaxBytes: 5000}},
		{command.ShardSettings{ShareMaxBytes: command.Unlimited, DropOldestBytes: 4 * gib}, command.ShardSettings{ShareMaxBytes: command.Unlimited, DropOldestBytes: gib}},
		{command.ShardSettings{InboxOverflow: command.OverflowDropOldest}, command.ShardSettings{InboxOverflow: command.OverflowDropOldest, InboxMaxBytes: gib}},
	} {
		if got := squeezed(c.set, 1); got != c.want {
			t.Errorf("%+v becomes %+v", c.set, got)
		}
	}
}
