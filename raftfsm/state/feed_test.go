package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const fedKey = "$share/g/#"

func startAt(offset uint64) *command.GroupStart {
	return &command.GroupStart{Stream: "s", StreamID: 1, Epoch: 5, Positions: []command.FeedPosition{{Offset: offset}}}
}

func groupCmd(op command.QueueOp, offset uint64) []byte {
	return command.AppendQueue(nil, &command.Queue{Key: fedKey, Op: op, Partitions: 2, Group: startAt(offset)})
}

func feedCmd(key string, epoch, from, to uint64) []byte {
	c := command.Feed{Epoch: epoch, From: command.FeedPosition{Offset: from}, To: command.FeedPosition{Offset: to}}
	for range to - from {
		c.Messages = append(c.Messages, (&command.Message{Topic: []byte("a"), QoS: 1}).Append(nil))
	}
	return command.AppendQueue(nil, &command.Queue{Key: key, Op: command.QueueFeed, Feed: &c})
}

func (r *rig) wantFed(key string, next, waiting uint64) {
	r.t.Helper()
	if d, ok := r.s.FeedDemand(state.QueueRef{Key: key}); !ok || d.Sources[0].Next.Offset != next || d.Waiting != waiting {
		r.t.Fatalf("got %+v, want position %d and %d messages", d, next, waiting)
	}
	if n := r.s.Ledger().Unaccounted(); n != 0 {
		r.t.Errorf("%d messages are unaccounted for", n)
	}
}

func TestFeedAppliesOnlyAtItsPosition(t *testing.T) {
	r, other := newStreamRig(t), router.Partition{Index: 1, Count: 2}.Key(fedKey)
	r.one(command.OK, groupCmd(command.QueueDeclare, 1))
	r.routeToSelf()
	r.one(command.NoMatch, toStreams("a", "live"))
	r.one(command.OK, feedCmd(other, 5, 1, 4))
	r.one(command.Overtaken, feedCmd(other, 5, 1, 4))
	r.one(command.Overtaken, feedCmd(other, 5, 5, 6))
	r.one(command.OK, groupCmd(command.QueueDeclare, 9))
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{}))
	r.routeToSelf()
	r.wantFed(other, 4, 3)
	r.restoredAt(r.now).wantFed(other, 4, 3)

	r.one(command.OK, groupCmd(command.QueueRewind, 1))
	r.routeToSelf()
	r.one(command.Overtaken, feedCmd(other, 5, 1, 4))
	r.wantFed(other, 1, 0)
	r.checkStore()
}

func TestRewindDropsALongQueueInSteps(t *testing.T) {
	r := newStreamRig(t)
	r.one(command.OK, groupCmd(command.QueueDeclare, 1))
	r.one(command.OK, feedCmd(fedKey, 5, 1, 1<<15+3))
	r.one(command.OK, groupCmd(command.QueueRewind, 1))
	r.wantFed(fedKey, 1, 2)
	r.one(command.OK, feedCmd(fedKey, 6, 1, 2))
	r.wantFed(fedKey, 2, 1)
}

func TestRecoveryRecreatesTheLostHomeOfAGroup(t *testing.T) {
	r := newStreamRig(t)
	open := command.ShareMember{Filter: router.Partition{Index: 1, Count: 2}.Key(fedKey), Event: command.ShareOpen, Declared: true, Group: startAt(7)}
	r.one(command.OK, command.AppendShareMember(nil, &open))
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{}))
	r.routeToSelf()
	r.wantFed(fedKey, 7, 0)
}
