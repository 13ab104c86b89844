package raftfsm_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// 3,000 entries of 1 KiB take 47 round trips at 64 entries each.
func TestCatchUpIsBoundedByBytes(t *testing.T) {
	const roundTrip = 80 * time.Millisecond
	for _, want := range []struct{ cache, least, most int }{{8 << 20, 1, 6}, {256 << 10, 11, 20}} {
		synctest.Test(t, func(t *testing.T) {
			c := raftfsmtest.NewCluster(t, raftfsmtest.Options{
				Heartbeat: time.Second, Host: func(_ int, cfg *raftfsm.HostConfig) { cfg.LogCacheBytes = want.cache },
			})
			defer c.Close()
			lead := c.Leader(1)
			far := c.Nodes[(lead.Index+1)%3]
			c.Net.SetDelay(far.ID, lead.ID, roundTrip)
			far.Group(1).PauseReplication(true)
			c.MustPropose(1, []byte("first"))
			time.Sleep(time.Second)
			fill(t, c, 1, "a", 3000)
			far.Group(1).PauseReplication(false)
			began := time.Now()
			c.WaitEqual(1)
			if trips := int(time.Since(began) / roundTrip); trips < want.least || trips > want.most {
				t.Errorf("%d round trips, want %+v", trips, want)
			}
		})
	}
}
