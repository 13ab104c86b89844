package gossip

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
)

// updateAlarms keeps one alarm for each cause among this node's symptoms.
func (a *Agent) updateAlarms(symptoms []fitness.Symptom) {
	for _, name := range alarm.Names(alarm.Symptom) {
		detail := ""
		if i := slices.IndexFunc(symptoms, func(s fitness.Symptom) bool { return string(s.Cause) == name }); i >= 0 {
			detail = symptoms[i].Detail
		}
		a.AlarmRegistry.SetDetail(name, detail)
	}
}
