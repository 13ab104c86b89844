package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func publishedAt(ms int64) func(*command.Message) {
	return func(m *command.Message) { m.PublishedAt = ms }
}

// wantHead checks the front of the shard's first queue.
func (r *rig) wantHead(first uint64, at int64) {
	r.t.Helper()
	head, err := r.s.QueueHead(slices.Collect(r.s.Backlogs())[0].Number, 0)
	if err != nil || head.First != first || head.PublishedAt != at {
		r.t.Fatalf("the head is %+v, %v; want entry %d, published at %d", head, err, first, at)
	}
}

func TestQueueHeadFindsTheOldestMessageWhereverItIsStored(t *testing.T) {
	for name, c := range map[string]struct{ cold, fanOut bool }{
		"memory": {}, "inline": {cold: true}, "own record": {cold: true, fanOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, state.Options{})
			a := r.connect("a")
			r.one(command.OK, sub(a, command.Subscription{Filter: "t", QoS: 2, RetainAsPublished: true}))
			if c.fanOut {
				r.one(command.OK, sub(r.connect("b"), filters(1, "t")...))
			}
			r.do(pub("t", "x", 1, publishedAt(10), retain), pub("t", "x", 2, publishedAt(20)),
				pub("t", "x", 1, publishedAt(30)), pub("t", "x", 1, publishedAt(40)), recv(a, 4, 2))
			if c.cold {
				r.writeBack()
				r.restart()
			}
			r.one(command.OK, pub("t", "x", 1, publishedAt(50)))
			r.wantHead(1, 30)
			r.one(command.OK, ack(a, 4, 3))
			r.wantHead(1, 40)
			r.one(command.OK, ack(a, 4, 1, 2))
			r.wantHead(4, 40)
			r.one(command.OK, ack(a, 4, 4))
			r.wantHead(5, 50)
		})
	}
}

func TestBacklogOfAShareIncludesWhatMembersHold(t *testing.T) {
	r := newShareRig(t, state.Options{})
	a := r.member("a", 1)
	r.publish(1, "x", "y")
	if b := slices.Collect(r.s.Backlogs())[0]; !b.Share || b.Messages != 2 || b.Assigned != 2 || b.Consumers != 1 {
		t.Errorf("got %+v", b)
	}
	r.wantHead(1, 1)
	r.one(command.OK, ack(a, 2, 1, 2))
	r.carry()
	r.wantHead(0, 0)
}

func TestBacklogsLetApplyRunBetweenSteps(t *testing.T) {
	const sessions = 1500
	r := newRig(t, state.Options{})
	for i := range sessions {
		r.one(command.OK, sub(r.connect(fmt.Sprintf("c%04d", i)), filters(1, "t")...))
	}
	r.connect("idle")
	r.one(command.OK, pub("t", "x", 1))
	var got []state.Backlog
	for b := range r.s.Backlogs() {
		if got = append(got, b); len(got) == 1 {
			r.one(command.OK, pub("t", "x", 1))
		}
	}
	if last := got[len(got)-1]; len(got) != sessions || got[0].Messages != 1 || last.Messages != 2 {
		t.Errorf("got %d queues from %+v to %+v", len(got), got[0], last)
	}
}

func TestQueueHeadLooksPastAcknowledgedEntries(t *testing.T) {
	const messages = 4000
	r := newRig(t, state.Options{})
	a := r.connect("a")
	r.one(command.OK, sub(a, filters(1, "t")...))
	var between []uint64
	for seq := uint64(1); seq <= messages; seq++ {
		r.one(command.OK, pub("t", "x", 1, publishedAt(int64(seq))))
		between = append(between, seq)
	}
	r.one(command.OK, ack(a, messages, between[1:messages-1]...))
	r.writeBack()
	r.wantHead(1, 1)
	r.one(command.OK, ack(a, messages, 1))
	r.wantHead(messages, messages)
}

func TestBacklogCountsDeadLettersSeparately(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeadLetterExpired: true}, "a", "b")
	r.routed(toStreams("job", "c", expiry(1)))
	r.passTime(1000)
	if b := slices.Collect(r.s.Backlogs()); len(b) != 1 || !b[0].Declared || b[0].Messages != 2 || b[0].DeadLetters != 1 || b[0].DeadLetterEnd != 2 {
		t.Errorf("backlogs %+v, want a declared queue with 2 messages and 1 dead letter", b)
	}
}
