package gateway

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// TestRetainedFenceNeedsItsLevel: publishes name the epoch of their publisher from the feature level on at
// which all nodes know it, and not before: a machine of an older program would not know the field, and come
// to another state.
func TestRetainedFenceNeedsItsLevel(t *testing.T) {
	for level, want := range map[uint32]uint64{local.FeatureRetainedFence - 1: 0, local.FeatureRetainedFence: 42, local.KnownFeatureLevel: 42} {
		gw, l := atLevel(t, level)
		m := command.Message{Topic: []byte("t"), QoS: 1, Retain: true, Epoch: 42}
		if err := gw.storeRetained(&outgoing{msg: &m, raw: m.Append(nil)}, command.ToRetained, func(command.Result, uint64, error) {}); err != nil {
			t.Fatal(err)
		}
		var got command.Publish
		if c := inLane(t, l); got.Decode(c.Payload) != nil || got.Epoch != want {
			t.Errorf("level %d: a publish names epoch %d, want %d", level, got.Epoch, want)
		}
	}
}

// TestDropFewNeedsItsLevel: what is full drops few messages at a time, and leaves what is parked, from the
// feature level on at which all replicas know that.
func TestDropFewNeedsItsLevel(t *testing.T) {
	for level, want := range map[uint32][2]command.PublishFlags{
		local.FeatureDropFew - 1: {command.ToInboxes, command.ToShares},
		local.FeatureDropFew:     {command.ToInboxes | command.DropFew, command.ToShares | command.KeepParked | command.DropFew},
	} {
		gw, _ := atLevel(t, level)
		if got := [2]command.PublishFlags{gw.completed(command.ToInboxes), gw.completed(command.ToShares)}; got != want {
			t.Errorf("level %d: flags %d, want %d", level, got, want)
		}
	}
}
