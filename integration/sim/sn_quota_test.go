package sim

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// setQuota changes a limit of the default tenant, and waits until every node has counted again.
func (r *deviceRun) setQuota(name string, n uint64) {
	r.t.Helper()
	r.must(r.admin().Access.ChangeTenant(r.t.Context(), "default", view.TenantChange{Limits: map[string]uint64{name: n}}))
	time.Sleep(2 * time.Second)
}

func TestSNTopicIDsAtTheInboxQuota(t *testing.T) {
	withDevices(t, func(r *deviceRun) {
		d := r.device("meter", r.nodes[0])
		d.connect(false)
		old := d.register("up/old")
		d.subscribe("cmd/#")
		d.sleep(600)
		r.publish("cmd/valve", "close")
		r.setQuota("quota.inbox_bytes", 1)

		// The node still introduces a topic, so that the device can drain its queue.
		d.send(d.ping())
		d.expectPublish(d.expectRegister("cmd/valve"), "close")
		d.expect(&mqttsn.Pingresp{})

		// The topic IDs alone now fill the quota. That is temporary, so a request for a new ID gets no answer.
		d.connect(false)
		if id := d.register("up/old"); id != old {
			r.t.Errorf("up/old has the ID %d, want %d", id, old)
		}
		d.send(&mqttsn.Register{MsgID: d.nextID(), TopicName: "up/new"}, &mqttsn.Subscribe{MsgID: d.nextID(), TopicName: "new"})
		d.expectNothing()

		r.setQuota("quota.inbox_bytes", 1<<20)
		d.register("up/new")
		d.subscribe("new")
	})
}
