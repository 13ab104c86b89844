package backup

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// ResumeAttempt does what FollowRestore does when the view shows r as staging on this node.
func (bm *Manager) ResumeAttempt(r *command.Restoring) { bm.fillShards(r) }
