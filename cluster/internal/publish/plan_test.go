package publish

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

func planOf(from Source, level uint32) *Message {
	c := &command.Message{Topic: []byte("t"), QoS: 1, Retain: true, Epoch: 42}
	return &Message{Message: c, Plan: NewPlan(from, c, 0, Limits{}, level)}
}

func TestLevelsEqualThoseOfPackageLocal(t *testing.T) {
	got := [...]uint32{levelRetainedFence, levelDropFew, levelGuarantees, levelRelayAll}
	want := [...]uint32{local.FeatureRetainedFence, local.FeatureDropFew, local.FeatureGuarantees, local.FeatureRelayAll}
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// An older replica would ignore the epoch, and reach another state.
func TestRetainedFenceNeedsItsLevel(t *testing.T) {
	for level, want := range map[uint32]uint64{levelRetainedFence - 1: 0, levelRetainedFence: 42, newestLevel: 42} {
		m := planOf(Client, level)
		if got := m.StoreCommand(m.Plan.path).Epoch; got != want {
			t.Errorf("level %d: a publish names epoch %d, want %d", level, got, want)
		}
	}
}

func TestDropFewNeedsItsLevel(t *testing.T) {
	const both = command.KeepParked | command.DropFew
	for level, want := range map[uint32][3]command.PublishFlags{
		levelDropFew - 1: {0, command.ToInboxes, command.ToShares},
		levelDropFew:     {both, command.ToInboxes | command.DropFew, command.ToShares | both},
	} {
		m := planOf(Client, level)
		got := [3]command.PublishFlags{m.StoreCommand(StoreFirst).Flags & both}
		for shard, flags := range m.Plan.Targets(MatchOf(&router.Match{Durable: []uint32{1}, Shares: []uint32{2}})).Shards {
			got[shard] = flags
		}
		if got != want {
			t.Errorf("level %d: flags %d, want %d", level, got, want)
		}
	}
}

func TestEachShardGetsOneCommand(t *testing.T) {
	var got []string
	match := MatchOf(&router.Match{Durable: []uint32{1, 3, 4}, Shares: []uint32{2, 3, 9}})
	for shard, flags := range planOf(Client, 0).Plan.Targets(match).Shards {
		got = append(got, fmt.Sprint(shard, ":", uint32(flags)))
	}
	if fmt.Sprint(got) != "[1:1 2:2 3:3 4:1 9:2]" {
		t.Errorf("got %v", got)
	}
}
