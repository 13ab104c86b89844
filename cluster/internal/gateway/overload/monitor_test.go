package overload

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/admission"
)

func TestAlarmNamesTheCauseAndTheWaitingClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := local.New("n1", local.Config{Clock: time.Now}, zap.NewNop(), nil)
		m := New(node, nil)
		detailAfter := func(ticks int, d delays) string {
			for range ticks {
				m.update(d)
			}
			if alarms := node.AlarmRegistry.Active(); len(alarms) > 0 {
				return alarms[0].Detail
			}
			return ""
		}
		slow := delays{commit: 200 * time.Millisecond, shard: 3}
		if got := detailAfter(2*alarmTicks, slow); got != "" {
			t.Errorf("no client waits, but the alarm says %q", got)
		}
		for range 10 { // each of them fills the window until its ticket expires
			go func() { _, _ = node.Admission.Acquire(node.Ctx, admission.Connect, "", 1<<15) }()
		}
		synctest.Wait()
		if got := detailAfter(alarmTicks-1, slow); got != "" {
			t.Errorf("a short burst raised the alarm %q", got)
		}
		want := "6 clients wait; commits queue 200ms, longest in shard 3 (to connect: 6, to subscribe: 0, to publish: 0)"
		if got := detailAfter(1, slow); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		node.End(nil)
		synctest.Wait()
		if got := detailAfter(alarmTicks, delays{}); got != "" {
			t.Errorf("the overload is over, but the alarm says %q", got)
		}
	})
}
