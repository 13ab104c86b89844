package listener

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
)

// CheckCRLs updates the alarms about the listeners whose CRL has expired, or is about to.
func (ps *Ports) CheckCRLs() {
	var expired, expiring []alarm.Finding
	for i, port := range ps.ports {
		if port == nil {
			continue
		}
		name := ps.networks[i].name
		if since, ok := port.CRLExpired(); ok {
			expired = append(expired, alarm.Finding{About: zap.String("listener", name), Since: since, Detail: fmt.Sprintf(
				"a CRL of listener %s has expired, so clients with certificates from its CA cannot connect: install a new CRL", name)})
		}
		if end := port.CRLOverdue(); !end.IsZero() {
			expiring = append(expiring, alarm.Finding{About: zap.String("listener", name), Detail: fmt.Sprintf(
				"a CRL of listener %s expires at %s: install a new CRL", name, end.UTC().Format(time.RFC3339))})
		}
	}
	ps.AlarmRegistry.Set(alarm.CRLExpired, expired...)
	ps.AlarmRegistry.Set(alarm.CRLExpiring, expiring...)
}

// Alarms returns an alarm for each listener with an expired CRL.
func (ps *Ports) Alarms() []view.Alarm { return ps.AlarmRegistry.Active(alarm.CRLExpired) }
