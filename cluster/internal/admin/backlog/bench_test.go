package backlog

import (
	"fmt"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// shardWithQueues returns a shard in which every session has one message in memory.
func shardWithQueues(b *testing.B, sessions int) *state.Shard {
	b.Helper()
	shard := state.NewShard(1, state.Options{})
	if err := shard.Load(statetest.NewMemStore()); err != nil {
		b.Fatal(err)
	}
	var index uint64
	apply := func(cmd []byte) command.Result {
		index++
		header := &command.Header{Time: 1, Proposal: index, Leader: "n1"}
		batches, _, err := shard.Apply(index, command.BuildEntry(nil, header, command.AppendBatch(nil, &command.BatchHeader{}, cmd)))
		if err != nil {
			b.Fatal(err)
		}
		results, err := command.DecodeResults(batches[0].Results, 1)
		if err != nil {
			b.Fatal(err)
		}
		return results[0]
	}
	for i := range sessions {
		key := command.SessionKey{ClientID: fmt.Sprint("device-", i)}
		connect := &command.Connect{Key: key, Node: "n1", Incarnation: 1, ExpiryS: 3600, ReceiveMax: 10, Version: 5}
		ref := command.SessionRef{SessionKey: key, Epoch: apply(command.AppendConnect(nil, connect)).Epoch}
		apply(command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{{Filter: "t", QoS: 1}}}))
	}
	m := command.Message{Topic: []byte("t"), QoS: 1, PublishedAt: 1}
	apply(command.AppendPublish(nil, &command.Publish{Message: m.Append(nil), Flags: command.ToInboxes}))
	return shard
}

// BenchmarkSample measures one sample of a shard in which every session has a backlog.
func BenchmarkSample(b *testing.B) {
	for _, sessions := range []int{1000, 10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint("sessions=", sessions), func(b *testing.B) {
			led := []source{{queueReader: shardWithQueues(b, sessions)}}
			s := newSampler(nil, func() int64 { return 60_000 }, zap.NewNop())
			b.ReportAllocs()
			for b.Loop() {
				sa := &sample{sources: led, omitted: make([]omitted, len(led))}
				s.describe(b.Context(), sa, sa.rank(nil))
				if got := sa.omitted[0].sessions.queues; got != uint64(sessions-maxSessions) {
					b.Fatalf("the sample names %d queues and omits %d", len(sa.queues), got)
				}
			}
		})
	}
}
