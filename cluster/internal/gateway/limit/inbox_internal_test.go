package limit

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestFillingSaysWhatHappensNext: the alarm names the fullest inboxes first, and what becomes of new
// messages.
func TestFillingSaysWhatHappensNext(t *testing.T) {
	half := state.Filling{Key: command.SessionKey{ClientID: "b"}, Messages: 5, Bytes: 1 << 20, Percent: 50, Connected: true, Filters: []string{"a/#"}}
	full := state.Filling{Key: command.SessionKey{ClientID: "a"}, Messages: 9, Percent: 100, Full: true, Filters: []string{"a/#", "b"}, Others: 4}
	share := state.Filling{Key: command.SessionKey{ClientID: "$share/g/a"}, Share: true, Messages: 9, Percent: 90, Filters: []string{"a"}}
	for _, c := range []struct {
		policy command.Overflow
		list   []state.Filling
		all    int
		want   string
	}{
		{command.OverflowRefuse, nil, 0, ""},
		{
			command.OverflowDropOldest,
			[]state.Filling{half, full}, 12,
			`the queue of session "a", which has no connected client, is full (9 messages, 0.0 MiB): its oldest messages are dropped; ` +
				`the queue of session "b" is 50 % full (5 messages, 1.0 MiB); when it is full, its oldest messages are dropped; 10 more are at least half full`,
		},
		{
			command.OverflowRefuse,
			[]state.Filling{full}, 1,
			`the queue of session "a", which has no connected client, is full (9 messages, 0.0 MiB): QoS 1 and 2 publishes to "a/#", "b" and others are refused for all publishers`,
		},
		{
			command.OverflowEndSession,
			[]state.Filling{half, share}, 2,
			`the queue of shared subscription "$share/g/a", which has no connected client, is 90 % full (9 messages, 0.0 MiB); when it is full, its oldest messages are dropped; ` +
				`the queue of session "b" is 50 % full (5 messages, 1.0 MiB); when it is full, its session is deleted`,
		},
	} {
		if got := fillingDetail(c.list, c.all, c.policy); got != c.want {
			t.Errorf("%v:\n got %s\nwant %s", c.policy, got, c.want)
		}
	}
}

// TestRefusalsNameBothSides: who is refused, and by which inbox, for as long as it goes on and a minute.
func TestRefusalsNameBothSides(t *testing.T) {
	var r refusals
	now := time.Now()
	for _, name := range []string{"p1", "p2", "p1", "p3", "p4"} {
		r.note(`the session queue of "x"`, name, now)
	}
	r.note(`the session queue of "y"`, "p1", now.Add(refusedFor/2))
	want := `the session queue of "x" is full and refuses the publishes of "p1", "p2", "p3" and others (5 so far); the session queue of "y" is full and refuses the publishes of "p1" (1 so far)`
	if got := r.detail(now.Add(refusedFor - 1)); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	if got, want := r.detail(now.Add(refusedFor)), `the session queue of "y" is full and refuses the publishes of "p1" (1 so far)`; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	if got := r.detail(now.Add(2 * refusedFor)); got != "" {
		t.Errorf("after a pause: %s", got)
	}
}

func TestFillingPartitionsAreOneQueue(t *testing.T) {
	first := state.Filling{
		Key: command.SessionKey{ClientID: "$share/g/a"}, Share: true, Partitions: 4, Messages: 9, Percent: 90, Connected: true,
	}
	second := first
	second.Messages, second.Percent = 5, 50
	want := `the queue of shared subscription "$share/g/a" is 90 % full (14 messages, 0.0 MiB in 2 of its 4 partitions); ` +
		`when it is full, its oldest messages are dropped`
	if got := fillingDetail([]state.Filling{second, first}, 2, command.OverflowDropOldest); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
