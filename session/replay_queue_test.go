package session

import (
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestReplayChangesItsKindWhileItWaits: the page of a waiting replay may be read or given up by others than the pump.
// The replay is then served as what it has become, and takes the turn of no other.
func TestReplayChangesItsKindWhileItWaits(t *testing.T) {
	q := &replays{of: map[string]*replay{}}
	var all []*replay
	for _, filter := range []string{"a", "b"} {
		r := &replay{sub: command.Subscription{Filter: filter}}
		q.of[filter] = r
		q.enqueue(r)
		all = append(all, r)
	}
	all[0].paged = true
	if r := q.first(replayHere); r != all[1] {
		t.Errorf("to be read next: %v, want b", r)
	}
	r := q.first(replayPaged)
	if r != all[0] {
		t.Fatalf("to be sent next: %v, want a", r)
	}
	q.take(r)
	if len(q.busy) != 1 || q.busy[0] != all[0] || q.first(replayHere) != all[1] {
		t.Errorf("the pump has %v", q.busy)
	}
}

// The position of a replay is a topic in the session's record, so only few of many replays may have one.
func TestFewReplaysHaveAPosition(t *testing.T) {
	sc := &newParts(t, 0, 1).scheduler
	c := &sc.retained
	for i := range 5000 {
		c.add(&replay{sub: command.Subscription{Filter: strconv.Itoa(i)}, inbox: true})
	}
	c.replays.width = replayWidth
	for begun := 0; c.replays != nil; sc.replayed() {
		c.replays.take(c.replays.first(replayToInbox))
		for _, r := range c.replays.busy { // each has two pages
			if r.after == "" {
				r.next, begun = "topic", begun+1
			} else {
				r.next, begun = "", begun-1
			}
			c.advance(r)
		}
		if begun > 2*replayWidth {
			t.Fatalf("%d replays have a position, want at most %d", begun, 2*replayWidth)
		}
	}
}
