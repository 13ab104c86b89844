package publish

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

func planOf(from Source) *Message {
	c := &command.Message{Topic: []byte("t"), QoS: 1, Retain: true, Epoch: 42}
	return &Message{Message: c, Plan: NewPlan(from, c, 0, Limits{})}
}

func TestRetainedMessageNamesItsEpoch_I13(t *testing.T) {
	m := planOf(Client)
	if cmd := m.StoreCommand(m.Plan.path); cmd.Epoch != 42 || cmd.Flags&command.WillFence == 0 {
		t.Errorf("the command has epoch %d and flags %d", cmd.Epoch, cmd.Flags)
	}
}

func TestCommandsSelectTheDropRules(t *testing.T) {
	const both = command.KeepParked | command.DropFew
	m := planOf(Client)
	got := [3]command.PublishFlags{m.StoreCommand(Relay).Flags & both}
	for shard, flags := range m.Plan.Targets(MatchOf(&router.Match{Durable: []uint32{1}, Shares: []uint32{2}})).Shards {
		got[shard] = flags
	}
	if want := [3]command.PublishFlags{both, command.ToInboxes | command.DropFew, command.ToShares | both}; got != want {
		t.Errorf("flags %d, want %d", got, want)
	}
}

func TestEachShardGetsOneCommand(t *testing.T) {
	var got []string
	match := MatchOf(&router.Match{Durable: []uint32{1, 3, 4}, Shares: []uint32{2, 3, 9}})
	for shard, flags := range planOf(Client).Plan.Targets(match).Shards {
		got = append(got, fmt.Sprint(shard, ":", uint32(flags&(command.ToInboxes|command.ToShares))))
	}
	if fmt.Sprint(got) != "[1:1 2:2 3:3 4:1 9:2]" {
		t.Errorf("got %v", got)
	}
}
