package group

import (
	"maps"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// forgetEvery is the least time between two ForgetLanes, so that one command covers gateways that leave together.
const forgetEvery = 2 * time.Second

// forgetGateways drops what the shard and its leader hold for the ephemeral gateways that the control group
// has forgotten. It runs on the duties goroutine. followView ends their sessions, before or after this.
func (l *Lead) forgetGateways() {
	v, current := l.view()
	if !current || time.Since(l.forgotAt) < forgetEvery {
		return
	}
	l.forgotAt = time.Now()
	maps.DeleteFunc(l.lostAt, func(_ ownerKey, at time.Time) bool { return time.Since(at) > forgetEvery })
	l.full.mu.Lock()
	maps.DeleteFunc(l.full.told, func(node string, _ toldFull) bool { return v.Forgotten(node) })
	l.full.mu.Unlock()
	if l.State.HasObsoleteLanes(v) {
		l.Propose(command.AppendForgetLanes(nil, &command.ForgetLanes{Index: v.Index, Members: v.Ephemerals()}))
	}
}
