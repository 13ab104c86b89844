package kafka

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// The rig's input memory is full with any one reservation.
func TestLargeRequestsShareTheInputMemory(t *testing.T) {
	run(t, nil, func(r *rig) {
		pool := r.server.InputMemory
		large := &kmsg.MetadataRequest{Version: 8}
		for range 100 {
			large.Topics = append(large.Topics, kmsg.MetadataRequestTopic{Topic: new(strings.Repeat("t", 200))})
		}
		stalled, waiting := r.dial(), r.dial()
		_, _ = stalled.Write(frame(large)[:100])
		synctest.Wait()
		go waiting.send(large)
		synctest.Wait()
		do[*kmsg.MetadataResponse](r.dial(), &kmsg.MetadataRequest{Version: 8})
		if pool.Waiting() != 1 {
			t.Fatalf("%d requests wait after the small one is answered, want 1", pool.Waiting())
		}
		receive[*kmsg.MetadataResponse](waiting, large)
		if !stalled.closed() || r.metric("flotilla_kafka_closed_total", closedTimeout) != 1 {
			t.Error("the stalled sender has kept its connection")
		}
	})
}

func TestLongPollHoldsNoInputMemory(t *testing.T) {
	run(t, nil, func(r *rig) {
		c, req := r.dial(), fetchAt(0)
		req.Rack = strings.Repeat("r", resource.SmallInput)
		c.send(req)
		synctest.Wait()
		if used := r.server.InputMemory.Used(); used != 0 {
			t.Errorf("a waiting fetch holds %d bytes", used)
		}
		receive[*kmsg.FetchResponse](c, req)
	})
}
