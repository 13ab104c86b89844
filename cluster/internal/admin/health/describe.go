package health

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// describe adds to a node's status what only the node itself knows.
func (mo *Monitor) describe(s *LocalStatus) {
	began := mo.sys.Began.UTC()
	s.StartedAt = &began
	if free := mo.limits.LastDiskFree(); free > 0 {
		s.DiskFreeBytes = &free
	}
	var lag, sessions int64
	if g := mo.groups.Group(0); g != nil {
		lag += lagOf(g.Status().Commit, g.Status().Applied)
	}
	for _, r := range mo.groups.Replicas() {
		st := r.Group.Status()
		lag += lagOf(st.Commit, st.Applied)
		if g, ok := s.Groups[r.ID]; ok {
			l := mo.load.OfReplica(r)
			g.Sessions, g.BusyRatio = new(int64(l.Sessions)), &l.Busy
			s.Groups[r.ID] = g
		}
	}
	for _, l := range mo.groups.LedShards() { // only the leader counts a shard, so sums over nodes are right
		st := l.State.Stats()
		sessions += int64(st.Durable)
	}
	s.LagEntries, s.Sessions, s.FollowerLags = &lag, &sessions, mo.groups.VoterLags()
	counters := mo.sys.Counters()
	s.MessagesReceived, s.MessagesSent = &counters.PublishIn, &counters.PublishOut
	if placement.HasRole(mo.Cfg.Roles, local.RoleGateway) {
		s.AuthHash = mo.Cfg.AuthHash
		s.AuthWarning = auth.Unenforced(mo.NodeID, mo.Cfg.Session.Authenticator, &mo.groups.View().Roster)
	}
	mo.checkAlarms()
	s.Alarms = mo.AlarmRegistry.Active()
	s.Reasons = slices.Concat(s.Reasons, mo.member.TwinReasons(), mo.member.BootstrapReasons(), alarmSentences(s.Alarms, alarm.Unhealthy))
}

// withLeaderLags adds the entries that a node has not received, which only the leaders know, to those that it has
// not applied. unapplied is nil if the node does not respond.
func withLeaderLags(unapplied *int64, node string, answers map[string]*LocalStatus) *int64 {
	var lag int64
	for _, a := range answers {
		lag += int64(a.FollowerLags[node].Entries)
	}
	if unapplied != nil {
		lag += *unapplied
	} else if lag == 0 {
		return nil
	}
	return &lag
}

func lagOf(commit, applied uint64) int64 { return int64(commit - min(applied, commit)) }
