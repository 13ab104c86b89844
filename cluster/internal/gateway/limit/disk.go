package limit

import (
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// reserveShare is the part of disk_free_min that a node keeps by pausing its replicas.
const reserveShare = 4

// DiskFree is the space that is left for this node's data.
func (l *Guard) DiskFree() (int64, error) { return l.Node.DiskFree() }

// WatchDisk measures the free space now, and then until the node stops. A node calls it before its first fitness
// report, because a full disk can keep it from reaching Start. Further calls do nothing.
func (l *Guard) WatchDisk() {
	if l.watchingDisk.Swap(true) {
		return
	}
	l.checkDisk()
	l.Go(func() {
		for local.Sleep(l.Ctx, tick.Until(fitness.Interval)) == nil {
			l.checkDisk()
		}
	})
	l.Go(l.reclaim)
	l.Go(l.watchShortage)
}

// ReportSpace adds the last measurement of the disk to a fitness report.
func (l *Guard) ReportSpace(r *fitness.Report) {
	r.Free, r.Space, r.InReserve = l.LastDiskFree(), l.grade(), l.inReserve.Load()
	r.Spared, r.Refusals = r.Space-min(r.Space, fitness.Space(l.squeeze.found.Load().shrink)), l.ownRefusals()
}

func (l *Guard) grade() fitness.Space {
	if l.disk.active.Load() {
		return fitness.SpaceFull
	}
	return fitness.Space(l.squeeze.steps.Load())
}

func (l *Guard) checkDisk() {
	least, stores := l.Cfg.Limits.DiskFreeMin, placement.HasRole(l.Cfg.Roles, local.RoleStore)
	free, reclaimable, err := l.DiskSpace()
	if err == nil {
		l.disk.level.Store(free)
	}
	free += reclaimable
	limited := err == nil && least > 0
	l.disk.set(limited && free < least, limited && free >= least+least/10)
	if limited && stores {
		usable := free + l.temporary()
		l.squeeze.free.Store(usable)
		l.squeeze.steps.Store(stepsAt(usable, least, l.squeeze.steps.Load()))
	}
	v, res := l.groups.View(), l.Fitness()
	l.fullDisks.update(v, res.Reports)
	l.fullDisks[l.NodeID] = l.disk.active.Load()
	l.diskLow.Store(l.anyGroupFull(v))
	l.followRefusals(res.Reports)
	detail := ""
	if l.disk.active.Load() {
		detail = fmt.Sprintf("%s%s of disk space is free and disk_free_min is %s: QoS 1 and 2 publishes wait "+
			"unless every group has a majority with space", l.squeeze.found.Load().causes, mebibytes(free), mebibytes(least))
	}
	l.AlarmRegistry.SetDetail(alarm.DiskLow, detail)
	l.inReserve.Store(limited && free < least/reserveShare)
	pause := l.inReserve.Load() && res.Own.Level >= fitness.NotReady
	for _, r := range l.groups.Replicas() {
		r.Group.PauseReplication(pause && canCommit(v, v.Placement[r.ID], func(id string) bool {
			return !l.fullDisks[id] && res.Replicates(id, v.Placement[r.ID])
		}))
	}
}

func (l *Guard) anyGroupFull(v *state.ControlView) bool {
	for _, replicas := range v.Placement {
		if l.fullDisks.block(v, replicas) || l.Fitness().NeedsReserve(replicas) {
			return true
		}
	}
	var voters []string
	for _, m := range l.groups.Group(0).Members() {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	return l.fullDisks.block(v, voters)
}

// fullDisks has an entry for each running node, which is true if its disk is below disk_free_min.
type fullDisks map[string]bool

// update follows the reports. A node that is up but silent keeps its entry, because only its link may have failed.
func (f fullDisks) update(v *state.ControlView, reports map[string]*fitness.Report) {
	for id := range f {
		if !placement.Up(v, id) {
			delete(f, id)
		}
	}
	for id := range v.Nodes {
		if r := reports[id]; r != nil {
			f[id] = r.Space == fitness.SpaceFull
		} else if placement.Up(v, id) && !f[id] {
			f[id] = false
		}
	}
}

// block reports whether a group has a full disk, and no quorum of running replicas with space.
func (f fullDisks) block(v *state.ControlView, replicas []string) bool {
	return slices.ContainsFunc(replicas, func(id string) bool { return f[id] }) && !canCommit(v, replicas, func(id string) bool {
		full, running := f[id]
		return running && !full
	})
}

// canCommit reports whether some of a group's replicas are a quorum. During a move, a majority may be in one site.
func canCommit(v *state.ControlView, replicas []string, has func(node string) bool) bool {
	voters := make(quorum.Config, len(replicas))
	for i, id := range replicas {
		voters[i] = quorum.Voter{ID: id, Site: setting.SiteOf(v, id)}
	}
	return voters.IsQuorum("", has)
}

func majority(nodes []string, is func(node string) bool) bool {
	count := 0
	for _, id := range nodes {
		if is(id) {
			count++
		}
	}
	return 2*count > len(nodes)
}
