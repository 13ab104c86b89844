package publish

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

var firstLevel, secondLevel = router.OrderKey{Filter: "#", Levels: 1}, router.OrderKey{Filter: "#", Levels: 2}

func withKeys(t *testing.T, test func(t *testing.T, r *rig)) {
	withRig(t, func(t *testing.T, r *rig) {
		r.keys = []router.OrderKey{firstLevel}
		test(t, r)
	})
}

func (r *rig) sendTo(topic, name string, traits trait) *rigMessage {
	r.topic = topic
	return r.send(name, traits)
}

func TestMessagesOfAKeyChangePathsInOrder_I56(t *testing.T) {
	withKeys(t, func(_ *testing.T, r *rig) {
		p1, r2 := r.sendTo("k/a", "p1", slow), r.sendTo("k/b", "r2", 0)
		r3 := r.sendTo("k/b", "r3", 0)
		p4, p5 := r.sendTo("k/c", "p4", slow), r.sendTo("k/d", "p5", slow)
		r.sendTo("other/a", "p6", 0)
		r.expect("route p1", "route p6")
		p1.routed(session.Outcome{})
		r.expect("store r2", "store r3") // one topic keeps many in flight
		r2.stored(nil)
		r.expect("route r2")
		r3.stored(nil)
		r.expect("route r3", "route p4", "route p5") // and so do the lanes
		p7 := r.sendTo("k/e", "p7", slow)
		r.expect("route p7")
		for _, m := range []*rigMessage{p7, p5, p4} {
			m.routed(session.Outcome{})
		}
	})
}

func TestMessageOfAKeyWaitsForALookup_I56(t *testing.T) {
	withKeys(t, func(_ *testing.T, r *rig) {
		p1 := r.sendTo("k/a", "p1", lookedUp)
		r.sendTo("k/b", "p2", 0)
		r.expect("look up p1")
		p1.found(nil)
		r.expect("route p1", "route p2")
	})
}

func TestMessageWaitsForEachOfItsKeys_I56(t *testing.T) {
	withKeys(t, func(_ *testing.T, r *rig) {
		r.keys = []router.OrderKey{firstLevel, secondLevel}
		r1, r2 := r.sendTo("a/1", "r1", 0), r.sendTo("b/2", "r2", 0)
		r.sendTo("a/2", "p3", 0)
		r.expect("store r1", "store r2")
		r1.stored(nil)
		r.expect("route r1")
		r2.stored(nil)
		r.expect("route r2", "route p3")
	})
}

// The publisher has no connection here, so that only the lines can pass the failure on.
func TestFailureFailsWhatWaitsForItsKey_I56(t *testing.T) {
	withKeys(t, func(_ *testing.T, r *rig) {
		r.flow, r.keys = nil, []router.OrderKey{firstLevel, secondLevel}
		r1, p2, r3 := r.sendTo("a/1", "r1", 0), r.sendTo("a/2", "p2", 0), r.sendTo("b/2", "r3", 0)
		r1.stored(errInjected)
		r.expectOutcome(errInjected, r1, p2, r3)
		r.expectOutcome(nil, r.sendTo("a/2", "p2 again", 0))
	})
}

func TestMessageThatTimesOutInItsLineFailsItsSuccessors_I56(t *testing.T) {
	withKeys(t, func(_ *testing.T, r *rig) {
		r1 := r.sendTo("k/a", "r1", 0)
		r.limit = time.Second
		p2 := r.sendTo("k/b", "p2", 0)
		r.limit = 0
		p3 := r.sendTo("k/c", "p3", 0)
		time.Sleep(2 * time.Second)
		r1.stored(nil)
		r.expectOutcome(errTimeout, p2, p3, r.sendTo("k/d", "p4", 0))
		r.expectOutcome(nil, r1)
	})
}
