package publish

import (
	"strconv"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
)

func TestViaShardWithManyTopics_I4(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const topics = 2 * maxKeptTopics
		for i := range topics {
			r.topic, r.calls, r.sent = strconv.Itoa(i), r.calls[:0], r.sent[:0]
			if i < maxKeptTopics && r.flow.ViaShard([]byte(r.topic)) {
				t.Fatalf("the unused topic %d takes the slow path", i)
			}
			r.send("r", qos0).stored(nil)
		}
		for i := range topics {
			if !r.flow.ViaShard([]byte(strconv.Itoa(i))) {
				t.Fatalf("topic %d may overtake its relayed message in a session queue", i)
			}
		}
		if n := len(r.flow.relayed); n > maxKeptTopics+1 {
			t.Errorf("the flow remembers %d topics", n)
		}
	})
}

func TestWillAndSuccessorWaitForTheFlow_I4(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		if r.flows.DelayWill(connection(1)) {
			t.Error("an idle connection delays its will")
		}
		p1, began := r.send("p1", slow), time.Now()
		if !r.flows.DelayWill(connection(1)) || !r.flows.End(connection(1), time.Minute) || !r.flows.End(connection(2), time.Minute) {
			t.Error("the flow does not wait for its message")
		}
		time.AfterFunc(time.Second, func() { p1.routed(session.Outcome{}) })
		if !r.flows.Await(t.Context(), connection(2), Finished) || time.Since(began) != time.Second || r.flows.Pending(connection(1), Passable) {
			t.Errorf("the wait has ended after %v", time.Since(began))
		}
	})
}

func TestFlowTakesNoMessageAfterItsTimeLimit_I4(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		p1 := r.send("p1", slow)
		r.flows.End(connection(1), time.Second)
		if r.flows.Await(t.Context(), connection(1), Finished); r.flow.Hold() {
			t.Error("a message may start after the will and the next connection")
		}
		r.flow.Release()
		p1.routed(session.Outcome{})
	})
}
