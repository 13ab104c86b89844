package state_test

import (
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const tenMinutes = 600_000

func expiresAfter(seconds uint32) func(*command.Connect) {
	return func(c *command.Connect) { c.ExpiryS = seconds }
}

func (r *shareRig) closeBecause(ref command.SessionRef, cause string) {
	r.t.Helper()
	r.one(command.OK, command.AppendDisconnect(nil, &command.Disconnect{Ref: ref, Reason: command.DisconnectKicked, Cause: cause}))
	r.carry()
}

func TestShareWaitsForAnInterruptedMember_I16(t *testing.T) {
	for name, interrupt := range map[string]func(*shareRig, command.SessionRef){
		"shutdown":    func(r *shareRig, a command.SessionRef) { r.closeBecause(a, "shutdown") },
		"drain":       func(r *shareRig, a command.SessionRef) { r.closeBecause(a, "drain") },
		"unavailable": func(r *shareRig, a command.SessionRef) { r.closeBecause(a, "unavailable") },
		"lost node": func(r *shareRig, _ command.SessionRef) {
			r.one(command.OK, command.AppendNodeLost(nil, &command.NodeLost{Node: "lost", Incarnation: 1}))
		},
		"takeover from a lost node": func(r *shareRig, _ command.SessionRef) {
			r.connect("a", func(c *command.Connect) { c.CleanStart, c.PrevLost = true, true })
		},
	} {
		for _, returns := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				r := newShareRig(t, state.Options{})
				a := r.member("a", 1, expiresAfter(0), func(c *command.Connect) { c.Node, c.Incarnation = "lost", 1 })
				r.publish(1, "1")
				interrupt(r, a)
				r.carry()
				r.publish(1, "2")
				r.later(tenMinutes - 1)
				r.wantView(work + " 0/2")
				if !returns {
					r.later(1)
					r.wantView("")
					return
				}
				b := r.member("b", 1, expiresAfter(0))
				r.want(b, "1:1 2:1")
				r.closeBecause(b, "client") // the wait is over, so this ends the share at once
				r.wantView("")
			})
		}
	}
}

func TestShareOutlastsTheShortSessionOfAnInterruptedMember(t *testing.T) {
	r := newShareRig(t, state.Options{})
	r.closeBecause(r.member("a", 1, expiresAfter(5)), "shutdown")
	r.publish(1, "1")
	r.later(5000)
	r.carry()
	r.later(tenMinutes - 5001)
	r.wantView(work + " 0/1")
	r.later(1)
	r.wantView("")
}

func TestShareWaitsOnlyForTheClusterFromLevel26(t *testing.T) {
	for cause, level := range map[string]uint32{"network": 26, "admin": 26, "shutdown": 25} {
		r := newShareRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: level}})
		r.closeBecause(r.member("a", 1, expiresAfter(0)), cause)
		r.wantView("")
	}
}

// awaitsMembers reports whether a share that is not kept waits for a member, which it does from feature level 26.
func (w *world) awaitsMembers() bool {
	return w.level >= 26 && slices.ContainsFunc(w.shards, func(sh *worldShard) bool {
		return slices.ContainsFunc(sh.mach().Shares("", 100), func(v state.ShareView) bool { return v.KeepS == 0 && v.ExpiresAt != 0 })
	})
}
