package report

import (
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// snSession describes the MQTT-SN state of a session. It is nil unless the last CONNECT was one of MQTT-SN.
func snSession(in *state.SessionInfo) *view.SNSession {
	if in.SN == nil || !in.SN.Active {
		return nil
	}
	out := &view.SNSession{State: view.SNDisconnected, SleepS: in.SN.SleepS, SleepUntil: Time(in.SN.SleepUntil)}
	switch sleeps := in.SN.SleepS != 0; {
	case sleeps && in.Connected:
		out.State = view.SNAwake
	case sleeps:
		out.State = view.SNAsleep
	case in.Connected:
		out.State = view.SNActive
	}
	for _, t := range in.SN.Topics {
		out.Topics = append(out.Topics, view.TopicID{ID: t.ID, Topic: t.Name, Known: t.Known})
	}
	return out
}
