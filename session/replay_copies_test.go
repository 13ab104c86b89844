package session_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestLastCopyIsOvertakenInMidPage: the shard refuses a page that ends with a message of QoS 0. That has no
// copy in the inbox, so the last copy is given up before the end of the page. The replay goes on.
func TestLastCopyIsOvertakenInMidPage(t *testing.T) {
	run(t, func(r *rig) {
		r.cl.Publish(retain("r/a", "old", 1))
		r.cl.Publish(retain("r/b", "rest", 0))
		c, _ := r.durable(mqtt.V5, "c")
		release := r.cl.HoldReplays()
		c.Subscribe(r.T, 1, "r/+")
		settle()
		r.cl.Publish(retain("r/a", "new", 1))
		release()
		if got, want := drainPublishes(r.T, c), []string{"new", "rest"}; !slices.Equal(got, want) {
			r.Errorf("the client got %q, want %q", got, want)
		}
	})
}

// TestLastCopyExpiresInMidPage: the only copy of a page expires while the shard has no leader. The message
// of QoS 0 behind it comes all the same.
func TestLastCopyExpiresInMidPage(t *testing.T) {
	run(t, func(r *rig) {
		m := retain("r/a", "brief", 1)
		m.HasExpiry, m.Expiry, m.PublishedAt = true, 2, time.Now().UnixMilli()
		r.cl.Publish(m)
		r.cl.Publish(retain("r/b", "rest", 0))
		c, _ := r.durable(mqtt.V5, "c")
		r.cl.Set(func(f *sessiontest.Faults) { f.DropReplays = math.MaxInt })
		c.Subscribe(r.T, 1, "r/+")
		time.Sleep(5 * time.Second)
		r.cl.Set(func(f *sessiontest.Faults) { f.DropReplays = 0 })
		c.ExpectPublish(r.T, "r/b", "rest")
		c.ExpectNothing(r.T, time.Second)
		var expired uint64
		r.nodes[0].Server.EachClient("", func(ci session.ClientInfo) bool {
			expired += ci.Dropped["expired"]
			return true
		})
		if expired != 1 {
			r.Errorf("%d messages were counted as expired, want 1", expired)
		}
	})
}
