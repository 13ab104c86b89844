package session_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestWakeDoesNotWaitForDiskSpace_I41(t *testing.T) {
	run(t, func(r *rig) {
		r.arrive("kept", true)
		r.cl.Set(func(f *sessiontest.Faults) { f.NoSpace = true })
		d := r.device(mqtt.Connect{})
		d.Subscribe(r.T, 1, "kept", "queued/#")
		d.sleep(60)
		r.arrive("queued/1", false)
		r.arrive("queued/2", false)
		d = r.wake(false)
		d.take("queued/1")
		d.take("queued/2")
		expect[*mqtt.Pingresp](r, d.Client)
		d.sleep(0)

		d = r.wake(false)
		expect[*mqtt.Pingresp](r, d.Client)
		d.sleep(0)

		r.cl.Set(func(f *sessiontest.Faults) { f.NoSpace = false })
		d = r.wake(false)
		d.take("kept")
		expect[*mqtt.Pingresp](r, d.Client)
	})
}
