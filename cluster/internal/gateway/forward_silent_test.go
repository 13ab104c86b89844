package gateway_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestForwardsToASilentNodeAreBounded(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		_, n := clustertest.WithGateway(t, func(*cluster.Config) {})
		var done atomic.Int32
		forward := func() (answer func()) { return n.Gateway.ForwardToGoneProcess(40<<20, func() { done.Add(1) }) }
		expect := func(want int32, when string) {
			t.Helper()
			if time.Sleep(time.Second); done.Load() != want {
				t.Fatalf("%s, %d forwards are done, want %d", when, done.Load(), want)
			}
		}
		first := forward()
		expect(1, "below the limit")
		second := forward()
		expect(1, "above the limit")
		first()
		second()
		expect(2, "after the answers")
		forward()
		expect(3, "with space again")
	})
}
