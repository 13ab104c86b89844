package split

import (
	"context"
	"encoding/json"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Estimates for a dry run and for the check of the disks.
const (
	sessionBytes, subscriptionBytes, messageBytes = 200, 64, 32
	// unflushedBytes and compression bound a shard's records by the size of its tables.
	unflushedBytes, compression = 64 << 20, 8
	// basePause covers the commits of a switch, and recordPause the cut and the route dump of one session.
	basePause, recordPause = 50 * time.Millisecond, 5 * time.Microsecond
)

// Size is what determines the cost of splitting a shard.
type Size struct {
	Sessions int `json:"sessions"`
	// Records is the larger of the sessions and the subscriptions, plus the retained messages and the receipts.
	Records int `json:"records"`
	// Bytes estimates the copy.
	Bytes int64 `json:"bytes"`
}

// Half returns the expected size of each half after a split.
func (s Size) Half() Size {
	return Size{Sessions: s.Sessions / 2, Records: s.Records / 2, Bytes: s.Bytes / 2}
}

// Pause estimates for how long a split stops the shard from acknowledging.
func (s Size) Pause() time.Duration { return basePause + time.Duration(s.Records)*recordPause }

// Progress is how far the parent's leader has come in an attempt.
type Progress struct {
	Attempt uint64 `json:"attempt"`
	// Copied counts the bytes of the capture that the child has. Loaded is set once it has all.
	Copied int64 `json:"copied"`
	Loaded bool  `json:"loaded"`
}

// Status is what the leader of a group reports about splits.
type Status struct {
	Frozen   bool     `json:"frozen"`
	Size     Size     `json:"size"`
	Progress Progress `json:"progress"`
	// Replicated is the highest log index that every replica on a node that is up has on disk.
	Replicated uint64 `json:"replicated"`
}

// stepReply is the child's state after a command.
type stepReply struct {
	Code     command.ResultCode `json:"code"`
	Attempt  uint64             `json:"attempt"`
	CaughtUp bool               `json:"caught_up"`
	Digest   [16]byte           `json:"digest"`
	Applied  uint64             `json:"applied"`
}

// Room is what a node can spare for a new replica.
type Room struct {
	// Bytes is the free disk space above limits.disk_free_min.
	Bytes int64 `json:"bytes"`
}

// StatusOf asks the leader of a group.
func StatusOf(ctx context.Context, gs *group.Set, shard uint32) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, group.InfoTimeout)
	defer cancel()
	return group.AskLeaderJSON[Status](ctx, gs, shard, wire.AskSplitStatus)
}

// RoomOf asks a node.
func RoomOf(ctx context.Context, peers *ask.Peers, node string) (*Room, error) {
	ctx, cancel := context.WithTimeout(ctx, ask.Brief)
	defer cancel()
	resp, err := peers.Ask(ctx, node, wire.AskSplitRoom, nil)
	if err != nil {
		return nil, err
	}
	return ask.Decode[Room](resp)
}

// Register adds the handlers for the questions of a split.
func (d *Driver) Register(q *wire.Questions) {
	q.Handle(wire.AskSplitStatus, func(_ context.Context, in *wire.Dec) ([]byte, error) {
		t, err := d.askedTenure(in)
		if err != nil {
			return nil, err
		}
		return json.Marshal(Status{
			Frozen: t.State.Split().Phase == state.Frozen, Size: sizeOf(t), Progress: d.progressNow(), Replicated: d.replicated(t),
		})
	})
	q.Handle(wire.AskSplitStep, func(ctx context.Context, in *wire.Dec) ([]byte, error) {
		t, err := d.askedTenure(in)
		if err != nil {
			return nil, err
		}
		code := command.Invalid // a late step must not reach a shard that serves
		if t.Standby() {
			if code, err = t.Commit(ctx, in.B); err != nil {
				return nil, err
			}
		}
		st := t.State.Split()
		return json.Marshal(stepReply{
			Code: code, Attempt: st.Attempt, CaughtUp: st.Phase == state.CaughtUp, Digest: st.Digest, Applied: t.State.Applied(),
		})
	})
	q.Handle(wire.AskSplitRoom, func(context.Context, *wire.Dec) ([]byte, error) {
		free, err := d.groups.DiskFree()
		if err != nil {
			free = 1 << 62 // like the disk alarm, a split trusts a disk that cannot be measured
		}
		return json.Marshal(Room{Bytes: free - d.groups.Cfg.Limits.DiskFreeMin})
	})
}

// askedTenure reads the group of a question, which this node must lead.
func (d *Driver) askedTenure(in *wire.Dec) (*group.Tenure, error) {
	shard := uint32(in.Uint())
	if in.Bad {
		return nil, wire.ErrMalformed
	}
	if r := d.groups.Replica(shard); r != nil {
		if t := r.Tenure(); t != nil {
			return t, nil
		}
	}
	return nil, local.ErrNoLeader
}

// replicated returns Status.Replicated for a group that this node leads.
func (d *Driver) replicated(t *group.Tenure) uint64 {
	st, v := t.Group.Status(), d.groups.View()
	lowest := st.LastIndex
	for _, p := range st.Peers {
		if placement.Up(v, p.ID) {
			lowest = min(lowest, p.Match)
		}
	}
	return lowest
}

func sizeOf(t *group.Tenure) Size {
	st := t.State.Stats()
	bytes := int64(st.InboxBytes+st.StreamBytes+st.RetainedBytes+(st.InboxMessages+st.StreamMessages)*messageBytes) +
		int64(st.Sessions)*sessionBytes + int64(st.Subscriptions)*subscriptionBytes
	// InboxBytes counts a payload once for each queue that refers to it, but the store holds it once.
	if stored, err := t.Group.StateBytes(); err == nil {
		bytes = min(bytes, stored*compression+unflushedBytes)
	}
	return Size{Sessions: st.Sessions, Records: max(st.Sessions, st.Subscriptions) + st.RetainedMessages + st.Receipts, Bytes: bytes}
}
