package sessiontest

import (
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Command queues a device command for an existing session. SessionInfo.Outcomes takes the place of its receipt.
func (cl *Cluster) Command(clientID, topic, payload string, ttl time.Duration) {
	cl.mu.Lock()
	s := cl.sessions[command.SessionKey{ClientID: clientID}]
	m := command.Message{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, HasExpiry: true, Expiry: uint32(ttl.Seconds()), Command: true}
	s.inbox = append(s.inbox, entry{seq: s.next, msg: m, qos: 1, expiresAt: time.Now().Add(ttl).UnixMilli()})
	s.next++
	owner, ref, end := s.owner, command.SessionRef{SessionKey: s.key, Epoch: s.epoch}, s.next
	cl.mu.Unlock()
	if owner != nil {
		owner.Server.WakeIfBehind(ref, end, command.WeakNotice{}, false)
	}
}

func (s *state) endCommands(outcomes []command.DeviceOutcome) {
	for _, o := range outcomes {
		s.inbox = slices.DeleteFunc(s.inbox, func(e entry) bool { return e.seq == o.Seq })
	}
	s.outcomes = append(s.outcomes, outcomes...)
}
