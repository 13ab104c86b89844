package limit

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Inboxes that nobody reads can fill a disk long before they reach their limit. Then every publish would be
// refused (disk_low), which is what the policy drop_oldest is to prevent. So a shard whose leader is short of
// disk keeps less in each inbox.

const (
	// squeezeFrom is where that begins, as a multiple of disk_free_min. With each disk_free_min less there is
	// a quarter of the room.
	squeezeFrom = 4
	// squeezeLeast is what an inbox may hold in any case, squeezeUnlimited what one without a limit begins
	// with.
	squeezeLeast     = 1 << 20
	squeezeUnlimited = 4 << 30
)

// squeeze is how many times the room of inboxes is quartered.
type squeeze struct {
	steps atomic.Int32
	short alarm
}

// lookAtRoom follows the free space of this node's disk.
func (l *Guard) lookAtRoom(free, least int64, now time.Time) {
	was := int64(l.squeeze.steps.Load())
	steps := int64(0)
	for steps < squeezeFrom-1 && free < least*(squeezeFrom-steps) {
		steps++
	}
	if steps < was && free < least*(squeezeFrom-was+1)+least/4 { // there is room again a little later than there was none, so that it does not flap
		steps = was
	}
	l.squeeze.steps.Store(int32(steps))
	detail := ""
	if set := setting.Current(l.groups.View()); steps > 0 && set.InboxOverflow == command.OverflowDropOldest {
		detail = fmt.Sprintf("%s are free on the disk: inboxes hold %s at most until there is more, and drop their oldest messages", mebibytes(free), mebibytes(int64(squeezed(set, int32(steps)).InboxMaxBytes)))
	}
	l.tellAlarm(&l.squeeze.short, detail, now)
}

// squeezed are the settings of a shard whose leader is short of disk.
func squeezed(set command.ShardSettings, steps int32) command.ShardSettings {
	if steps == 0 || set.InboxOverflow != command.OverflowDropOldest {
		return set
	}
	most := set.InboxMaxBytes
	if most == 0 {
		most = squeezeUnlimited
	}
	set.InboxMaxBytes = min(most, max(most>>(2*steps), squeezeLeast))
	return set
}

// ShardSettings are what the shards that are led here should go by.
func (l *Guard) ShardSettings(v *state.ControlView) command.ShardSettings {
	return squeezed(setting.Current(v), l.squeeze.steps.Load())
}
