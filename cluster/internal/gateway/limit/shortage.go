package limit

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// refuseFrom is the step of a shortage from which its cause is refused. The first step only warns.
	refuseFrom = 2
	// growthShare is the part of disk_free_min by which something must grow to count as a cause, and
	// lastGrowthShare the part at the last step. Session queues below smallShare are only summed up.
	growthShare, lastGrowthShare, smallShare = 4, 32, 256
	// refusalBytes bounds the refusals in a fitness report. The fastest growing causes come first.
	refusalBytes = 4 << 10
	// surveyPause is how many times its own duration the node waits after a survey, up to surveyPauseMost.
	surveyPause, surveyPauseMost = 10, 2 * time.Second
)

// usage is a state.Storage, summed over the replicas of this node.
type usage struct {
	state.Storage
	grown int64 // since the shortage began
	// critical means that a part of it is in a shard that has no majority with space.
	critical bool
	refused  bool
}

// shortage is what a node remembers from when its disk runs short until it has enough space again.
type shortage struct {
	least int64                                 // disk_free_min
	base  map[uint32]map[state.StorageKey]int64 // the sizes at each shard's first survey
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

// watchShortage surveys the stored messages while the disk is short, until the node stops.
func (l *Guard) watchShortage() {
	var s *shortage
	for took := time.Duration(0); local.Sleep(l.Ctx, min(max(fitness.Interval, surveyPause*took), surveyPauseMost)) == nil; {
		began, f, detail := time.Now(), &finding{}, ""
		if steps, free := l.squeeze.steps.Load(), l.squeeze.free.Load(); steps == 0 {
			s = nil
		} else {
			s = cmp.Or(s, newShortage(l.Cfg.Limits.DiskFreeMin))
			f = s.decide(l.survey(s), steps, free)
			detail = fmt.Sprintf("%sonly %s of disk space is free", f.causes, mebibytes(free))
		}
		if f.shrink > 0 {
			detail += fmt.Sprintf("; if most replicas of a shard are this short of space, its session queues are limited to %s "+
				"and drop their oldest messages", mebibytes(int64(squeezed(setting.Current(l.groups.View()), f.shrink).InboxMaxBytes)))
		}
		l.squeeze.found.Store(f)
		l.AlarmRegistry.SetDetail(alarm.DiskShort, detail)
		took = time.Since(began)
	}
}

func newShortage(least int64) *shortage {
	return &shortage{least: least, base: map[uint32]map[state.StorageKey]int64{}}
}

// survey measures what the replicas of this node store.
func (l *Guard) survey(s *shortage) map[state.StorageKey]*usage {
	all, v, reports := map[state.StorageKey]*usage{}, l.groups.View(), l.Fitness().Reports
	hasSpace := func(id string) bool { return id != l.NodeID && reports[id] != nil && reports[id].Space < refuseFrom }
	for _, r := range l.groups.Replicas() {
		if !r.State.IsCopy() { // the messages that a split moves are no growth
			s.add(all, r.ID, r.State.Storages(s.least/smallShare), !canCommit(v, v.Placement[r.ID], hasSpace))
		}
	}
	return all
}

// add adds the content of a shard to all.
func (s *shortage) add(all map[state.StorageKey]*usage, shard uint32, content iter.Seq[state.Storage], critical bool) {
	sizes := map[state.StorageKey]int64{}
	for st := range content {
		u := all[st.StorageKey]
		if u == nil {
			u = &usage{Storage: st}
			all[st.StorageKey] = u
		} else {
			u.Bytes, u.Headroom = u.Bytes+st.Bytes, u.Headroom+st.Headroom
		}
		u.critical = u.critical || critical
		sizes[st.StorageKey] += st.Bytes
	}
	if s.base[shard] == nil {
		s.base[shard] = sizes
	}
	for key, size := range sizes {
		all[key].grown += size - s.base[shard][key]
	}
}

// decide chooses what is refused, and how far queues shrink.
func (s *shortage) decide(all map[state.StorageKey]*usage, steps int32, free int64) *finding {
	var kept, queueGrowth int64
	for _, u := range all {
		if u.Drops {
			queueGrowth += max(u.grown, 0)
		} else {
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
	list := slices.SortedFunc(maps.Values(all), func(a, b *usage) int {
		return cmp.Or(cmp.Compare(b.grown, a.grown), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Kind, b.Kind))
	})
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
		if len(largest) < namedInboxes {
			largest = append(largest, fmt.Sprintf("%s (%s, %s of it new)", u.name(), mebibytes(u.Bytes), mebibytes(max(u.grown, 0))))
		}
	}
	var text string
	if len(refused) > 0 {
		text = "refusing publishes to " + strings.Join(refused, " and ") + "; "
	}
	if len(largest) > 0 {
		text += "the most data is in " + strings.Join(largest, ", ") + "; "
	}
	return text
}

func (u *usage) name() string {
	what := "small session queues"
	switch u.Kind {
	case state.StorageSession:
		what = fmt.Sprintf("the queue of session %q", u.Name)
	case state.StorageShare:
		what = fmt.Sprintf("the queue of shared subscription %q", u.Name)
	case state.StorageStream:
		what = fmt.Sprintf("stream %q", u.Name)
	case state.StorageDelayed:
		what = "the delayed messages"
	case state.StorageRetained:
		what = "the retained messages"
	}
	return what + ofTenant(u.Tenant)
}
