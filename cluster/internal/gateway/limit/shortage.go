package limit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// refuseFrom is the step of a shortage from which its cause is refused. The first step only warns.
	refuseFrom = 2
	// growthShare is the part of disk_free_min by which something must grow to count as a cause, and
	// lastGrowthShare the part at the last step. Queues below smallShare are only summed up.
	growthShare, lastGrowthShare, smallShare = 4, 32, 256
	// refusalBytes bounds the refusals in a fitness report. The fastest growing causes come first.
	refusalBytes = 4 << 10
	// surveyPause is how many times its own duration the node waits after a survey, up to surveyPauseMost.
	surveyPause, surveyPauseMost = 10, 2 * time.Second
)

// shortage is what a node remembers from when its disk runs short until it has enough space again.
type shortage struct {
	baseline
	// kept is the peak size of all that does not drop messages. It falls only as the free space rises, because a
	// deleted stream takes disk space until it is compacted.
	kept       int64
	mostFree   int64 // since kept was last the actual size
	queuesGrew bool
	shrink     int32
}

// finding is the result of a survey. It is immutable.
type finding struct {
	shrink   int32 // how many times the size limit of queues is quartered
	refusals []fitness.Refusal
	causes   string // the beginning of an alarm's detail, because tables cut off its end
}

// watchShortage surveys the stored messages while the disk is short, and keeps the forecast current, until
// the node stops.
func (l *Guard) watchShortage() {
	var s *shortage
	trend := forecast{renewed: time.Now()} // the replicas are not open yet
	for took := time.Duration(0); local.Sleep(l.Ctx, min(max(tick.Until(fitness.Interval), surveyPause*took), surveyPauseMost)) == nil; {
		began, f, detail := time.Now(), &finding{}, ""
		if steps, free := l.squeeze.steps.Load(), l.squeeze.free.Load(); steps == 0 {
			s = nil
		} else {
			s = cmp.Or(s, newShortage(l.Cfg.Limits.DiskFreeMin))
			all := l.survey(&s.baseline)
			f = s.decide(all, steps, free)
			f.causes += l.advice(all)
			detail = fmt.Sprintf("%sonly %s of disk space is free", f.causes, mebibytes(free))
		}
		if f.shrink > 0 {
			set := squeezed(setting.Current(l.groups.View()), f.shrink)
			detail += fmt.Sprintf("; if most replicas of a shard are this short of space, its session queues are limited to %s "+
				"and drop their oldest messages", mebibytes(int64(cmp.Or(set.DropOldestBytes, set.InboxMaxBytes))))
		}
		l.squeeze.found.Store(f)
		l.updateForecast(&trend, began)
		l.AlarmRegistry.SetDetail(alarm.DiskShort, detail)
		took = time.Since(began)
	}
}

func newShortage(least int64) *shortage {
	return &shortage{baseline: newBaseline(least)}
}

// decide chooses what is refused, and how far queues shrink.
func (s *shortage) decide(all map[state.StorageKey]*usage, steps int32, free int64) *finding {
	var kept, queueGrowth int64
	for _, u := range all {
		switch {
		case u.isFamily(): // its queues are in all as well
		case u.Drops:
			queueGrowth += max(u.grown, 0)
		default:
			kept += u.Bytes
		}
	}
	s.kept, s.mostFree = s.kept-max(free-s.mostFree, 0), max(s.mostFree, free)
	if kept >= s.kept {
		s.kept, s.mostFree = kept, free
	}
	if s.queuesGrew = s.queuesGrew || queueGrowth > s.least/growthShare; s.queuesGrew {
		s.shrink = stepsAt(free+s.kept, s.least, s.shrink)
	}
	for _, u := range all {
		if s.refuses(u, steps) { // a queue that is a cause by itself does not make its family one
			for _, family := range u.families {
				family.grown -= u.grown
			}
		}
	}
	list := byGrowth(all)
	f, left := &finding{shrink: s.shrink}, refusalBytes
	for _, u := range list {
		if !s.refuses(u, steps) {
			continue
		}
		for _, r := range u.refusals() {
			if slices.Contains(f.refusals, r) {
				u.refused = true
			} else if size := len(r.Tenant) + len(r.Filter) + 8; size <= left {
				f.refusals, left, u.refused = append(f.refusals, r), left-size, true
			}
		}
	}
	f.causes = describeCauses(list)
	return f
}

// refuses reports whether u may grow no further.
func (s *shortage) refuses(u *usage, steps int32) bool {
	switch {
	case !u.critical || steps < refuseFrom, u.Capped && u.Headroom <= s.least/lastGrowthShare:
		return false
	case u.Drops: // only if it would not shrink fully before the disk is full
		return steps == lastStep && s.kept >= s.least && u.grown > s.least/growthShare
	case steps == lastStep:
		return u.grown > s.least/lastGrowthShare
	}
	return u.grown > s.least/growthShare
}

func (u *usage) refusals() (list []fitness.Refusal) {
	if u.Kind == state.StorageRetained {
		return []fitness.Refusal{{Tenant: u.Tenant}}
	}
	stream := u.Kind == state.StorageStream || u.Kind == state.StorageDelayed
	for _, filter := range u.Filters {
		list = append(list, fitness.Refusal{Tenant: u.Tenant, Filter: filter, Stream: stream})
	}
	return list
}

// describeCauses names what is refused, and then what is largest. It reorders list.
func describeCauses(list []*usage) string {
	list = slices.DeleteFunc(list, func(u *usage) bool { return u.Bytes == 0 })
	slices.SortStableFunc(list, func(a, b *usage) int { return cmp.Compare(b.Bytes, a.Bytes) })
	var refused, largest []string
	for _, u := range list {
		if u.refused && len(refused) < namedInboxes {
			refused = append(refused, u.name())
		}
		if len(largest) < namedInboxes && !u.isFamily() {
			largest = append(largest, fmt.Sprintf("%s (%s, %s of it new)", u.name(), mebibytes(u.Bytes), mebibytes(max(u.grown, 0))))
		}
	}
	var text string
	if len(refused) > 0 {
		text = "holding back publishes to " + strings.Join(refused, " and ") + "; "
	}
	if len(largest) > 0 {
		text += "the most data is in " + strings.Join(largest, ", ") + "; "
	}
	return text
}
