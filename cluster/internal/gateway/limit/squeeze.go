package limit

import (
	"cmp"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Inboxes that nobody reads can fill a disk long before they reach their limit. Every publish would then be
// refused (disk_low), although the policy drop_oldest exists to prevent refusals. So a shard keeps less in
// each inbox while its leader and a majority of its replicas are short of disk space because of the inboxes.

const (
	// squeezeFrom is the free space below which inboxes shrink, as a multiple of disk_free_min. Each step of
	// one disk_free_min cuts their room to a quarter.
	squeezeFrom = 4
	lastStep    = squeezeFrom - 1
	// squeezeLeast is the size below which no inbox is shrunk. The other two are the starting sizes for an
	// inbox and for a share without a limit.
	squeezeLeast          = 1 << 20
	squeezeUnlimited      = 4 << 30
	squeezeUnlimitedShare = 16 << 30
)

// squeeze is the state of a disk that is short of space.
type squeeze struct {
	free    atomic.Int64
	steps   atomic.Int32 // from 0, which is ample space, to lastStep
	found   atomic.Pointer[finding]
	refused atomic.Pointer[map[string]*refusedTopics] // by tenant; immutable
}

// stepsAt grades the free space of a disk. was is its previous grade.
func stepsAt(free, least int64, was int32) (steps int32) {
	for steps < lastStep && free < least*int64(squeezeFrom-steps) {
		steps++
	}
	// A better grade takes a little more free space, so that the limits do not flap.
	if steps < was && free < least*int64(squeezeFrom-was+1)+least/4 {
		return was
	}
	return steps
}

// squeezed returns the settings for a shard that is short of disk space. Only an operator's choice of drop_oldest
// lets a queue shrink.
func squeezed(set command.ShardSettings, steps int32) command.ShardSettings {
	if steps == 0 {
		return set
	}
	shrunk := func(most uint64) uint64 { return min(most, max(most>>(2*steps), squeezeLeast)) }
	set.DropOldestBytes = shrunk(set.DropOldestBytes)
	if set.InboxOverflow == command.OverflowDropOldest {
		if set.ShareMaxBytes == command.Unlimited {
			set.ShareMaxBytes = squeezeUnlimitedShare
		}
		set.InboxMaxBytes, set.ShareMaxBytes = shrunk(cmp.Or(set.InboxMaxBytes, squeezeUnlimited)), shrunk(set.ShareMaxBytes)
	}
	return set
}

// ShardSettings returns the settings for a shard whose only replica is on this node.
func (l *Guard) ShardSettings(v *state.ControlView) command.ShardSettings {
	return squeezed(setting.Current(v), l.squeeze.found.Load().shrink)
}

// SettingsOf returns the settings for a shard that this node leads. Its queues shrink only as far as both this
// node and a majority of its replicas need it. A replica without a report counts as having space.
func (l *Guard) SettingsOf(v *state.ControlView, shard uint32) command.ShardSettings {
	steps, reports := l.squeeze.found.Load().shrink, l.Fitness().Reports
	short := func(id string) bool {
		r := reports[id]
		return id == l.NodeID || r != nil && int32(r.Space)-int32(r.Spared) >= steps
	}
	for steps > 0 && !majority(v.Placement[shard], short) {
		steps--
	}
	return squeezed(setting.Current(v), steps)
}
