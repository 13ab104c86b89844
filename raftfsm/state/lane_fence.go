package state

import (
	"math"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A lane's record is all that keeps a delayed batch from being applied twice. So the shard deletes the lane of
// a forgotten gateway only behind a fence, which is an index of the control group's log. An ephemeral gateway
// that has no lane, and whose incarnation is not above the fence, is forgotten.

// fenceLane is the name under which the fence is kept among the lanes, in the field lost. No batch uses that
// lane. Snapshots, digests, restores and splits therefore treat the fence exactly like the lanes it protects.
const fenceLane = ""

func (s *Shard) laneFence() uint64 {
	if f := s.lanes[fenceLane]; f != nil {
		return f.lost
	}
	return 0
}

// forgotten reports whether the fence refuses a process.
func (s *Shard) forgotten(node string, incarnation uint64) bool {
	return incarnation <= s.laneFence() && command.Ephemeral(node) && s.lanes[node] == nil &&
		!planted("lane-forgotten-without-fence")
}

// obsolete reports whether a lane belongs to an ephemeral gateway that was no longer a member at index.
func (l *lane) obsolete(index uint64, member func(string) bool) bool {
	return command.Ephemeral(l.node) && max(l.incarnation, l.lost) <= index && !member(l.node)
}

func (s *Shard) applyForgetLanes(c *command.ForgetLanes) command.ResultCode {
	before := s.laneFence()
	if c.Index < before {
		return command.StaleEpoch
	}
	member := func(node string) bool { return slices.Contains(c.Members, node) }
	for node, l := range s.lanes {
		if l.obsolete(c.Index, member) {
			delete(s.lanes, node)
			s.msgs.endUploads(node, math.MaxUint64)
		}
	}
	// A member that has sent nothing yet needs a lane, or the fence would refuse it.
	for _, node := range c.Members {
		if command.Ephemeral(node) && s.lanes[node] == nil {
			l := &lane{node: strings.Clone(node), lost: before}
			s.lanes[l.node] = l
		}
	}
	s.lanes[fenceLane] = &lane{lost: c.Index, dirty: true}
	return command.OK
}

// clearLaneFence is part of a recovery, after which the control group may use indexes below the fence again.
func (s *Shard) clearLaneFence() {
	if s.lanes[fenceLane] != nil {
		s.lanes[fenceLane] = &lane{dirty: true}
	}
}

// forgottenLanes makes a write-back replace all lane records if the fence has changed.
func (w *writer) forgottenLanes() {
	if f := w.s.lanes[fenceLane]; f == nil || !f.dirty {
		return
	}
	w.b.DeleteRange([]byte{keyLane}, []byte{keyLane + 1})
	for _, l := range w.s.lanes {
		l.dirty = true
	}
}

// HasObsoleteLanes reports whether a ForgetLanes for the view v would delete a lane.
func (s *Shard) HasObsoleteLanes(v *ControlView) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if v.Index < s.laneFence() {
		return false
	}
	member := func(node string) bool { return v.Nodes[node] != nil }
	for _, l := range s.lanes {
		if l.obsolete(v.Index, member) {
			return true
		}
	}
	return false
}
