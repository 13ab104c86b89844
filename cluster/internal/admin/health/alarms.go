package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
)

// alarmEvery is how often write queues and outside services are sampled, and the alarms of this package are updated.
const alarmEvery = time.Second

// watchAlarms keeps the alarms current until the node stops.
func (mo *Monitor) watchAlarms() {
	var logins, authorizer serviceWatch
	for local.Sleep(mo.Ctx, tick.Until(alarmEvery)) == nil {
		mo.sampleQueues()
		mo.checkAlarms()
		mo.AlarmRegistry.SetDetail(alarm.LoginServiceFailing, logins.sample(mo.server.LoginOutcomes()).describeLogins())
		mo.AlarmRegistry.SetDetail(alarm.AuthorizerFailing, authorizer.sample(mo.Cfg.Session.Delegate.Outcomes()).describeAuthorizer())
	}
}

// checkAlarms updates the alarms that need no samples. A status calls it too, so that it shows a remedy at once.
func (mo *Monitor) checkAlarms() {
	mo.checking.Lock()
	defer mo.checking.Unlock()
	mo.checkCertificates()
	mo.ports.CheckCRLs()
	mo.AlarmRegistry.Set(alarm.APIKeyExpiring, mo.expiringKeys()...)
	mo.AlarmRegistry.Set(alarm.CommitStalled, mo.stalls()...)
	mo.AlarmRegistry.SetDetail(alarm.BothSitesPromoted, mo.member.PromotionConflict())
}

// alarmSentences describes those alarms of a node that have an effect.
func alarmSentences(alarms []view.Alarm, effect alarm.Effect) (out []string) {
	for _, a := range alarms {
		if alarm.EffectOf(a.Name) == effect {
			out = append(out, fmt.Sprintf("node %s: alarm %s: %s", a.Node, a.Name, a.Detail))
		}
	}
	return out
}

// alarmHints describes the alarms of all nodes that leave the cluster healthy.
func alarmHints(answers map[string]*LocalStatus) (hints []string) {
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		hints = append(hints, alarmSentences(answers[id].Alarms, alarm.Hint)...)
	}
	return hints
}
