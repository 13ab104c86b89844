package group

import (
	"errors"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// OutcomeLimit returns how long a caller waits for a shard that makes no progress (I26). With a witness it outlasts the
// automatic promotion of a site, which begins only after a lease has expired and the control group has a leader.
func (gs *Set) OutcomeLimit() time.Duration {
	if v := gs.View(); setting.Sites(v) != nil && setting.FailoverAuto(v) && placement.Witness(v) != "" {
		return gs.LeaseLength() + promotionHeartbeats*gs.Cfg.Raft.Heartbeat
	}
	return gs.LeaseLength() + time.Second
}

// promotionHeartbeats covers the elections before and after a promotion, and its survey.
const promotionHeartbeats = 10

// OpenLanes creates the first Routing, with one lane per shard.
func (gs *Set) OpenLanes(v *state.ControlView) {
	r, giveUp := gs.newRouting(v), gs.OutcomeLimit()
	for id := uint32(1); id <= v.Shards; id++ {
		l := lane.New(id, gs.NodeID, gs, lane.SealBatch, giveUp, gs.LaneMetrics)
		l.Bind(r.Generation(id), r.Slots(id))
		l.Stale, l.Capacity, l.Distance, l.Overdue = gs.fenced.Store, gs.laneCapacity, gs.distance, gs.replyOverdue
		r.lanes[id] = l
		gs.LaneMetrics.Watch(id)
	}
	gs.routing.Store(r)
}

// replyOverdue lets a lane resend a lost batch before its callers give up, and no later with a witness than without.
func (gs *Set) replyOverdue() time.Duration { return (gs.LeaseLength() + time.Second) / 2 }

func (gs *Set) distance() time.Duration { return gs.peers.Links.Distance() }

func (gs *Set) laneCapacity() int { return gs.Memory.Lane(int(gs.Routing().Shards())) }

// RunLanes starts the goroutines of the lanes, which run until the node stops.
func (gs *Set) RunLanes() {
	for _, l := range gs.Lanes() {
		gs.Go(func() { l.Run(gs.Ctx) })
	}
}

// Lane returns the current lane to a shard. The lanes must be open.
func (gs *Set) Lane(shard uint32) *lane.Lane { return gs.Routing().Lane(shard) }

// Lanes returns the current lanes of all shards, or nil before OpenLanes.
func (gs *Set) Lanes() []*lane.Lane { return gs.Routing().Lanes() }

// resendLane makes the lane to a shard resend its batches to a new leader immediately.
func (gs *Set) resendLane(shard uint32) {
	if r := gs.Routing(); r.Has(shard) {
		r.Lane(shard).Resend()
	}
}

// The reply to a lane batch begins with a status byte.
const (
	batchApplied   byte = 1 // followed by index and results
	batchNotLeader byte = 2 // followed by the leader, if known
	batchFailed    byte = 3
)

// SendBatch implements lane.Sender. It passes a batch to the merger of the shard's leader, on any node.
func (gs *Set) SendBatch(shard uint32, batch []byte, done func(command.BatchResult, uint64, error)) {
	gs.SendLingering(shard, batch, 0, done)
}

// lingerShift places a batch's linger, in microseconds, above its shard number.
const lingerShift = 32

var frames = sync.Pool{New: func() any { return new([]byte) }}

// SendLingering is SendBatch for a batch that may wait on the leader for others.
func (gs *Set) SendLingering(shard uint32, batch []byte, wait time.Duration, done func(command.BatchResult, uint64, error)) {
	leader := gs.LeaderOf(shard)
	switch leader {
	case "":
		done(command.BatchResult{}, 0, local.ErrNoLeader)
		return
	case gs.NodeID:
		if l := gs.Leading(shard); l != nil {
			l.submit(batch, wait, done)
		} else {
			done(command.BatchResult{}, 0, raftfsm.ErrNotLeader)
		}
		return
	}
	head := uint64(shard) | uint64(wait.Microseconds())<<lingerShift
	frame := frames.Get().(*[]byte)
	defer frames.Put(frame) // Call copies it
	*frame = append(wire.Uint((*frame)[:0], head), batch...)
	fits := len(*frame) <= peer.MaxPayload
	gs.peers.Links.Call(leader, peer.KindLaneBatch, *frame, func(resp []byte, err error) {
		// The batch was applied, but its results are too large to send. The lane must continue.
		if errors.Is(err, peer.ErrTooLarge) && fits {
			done(command.BatchResult{Code: command.ResultsGone}, 0, nil)
			return
		}
		if err != nil {
			gs.Hint(shard, "")
			done(command.BatchResult{}, 0, err)
			return
		}
		res, index, err := gs.decodeBatchReply(shard, resp)
		done(res, index, err)
		if errors.Is(err, raftfsm.ErrNotLeader) && gs.redirected(shard, leader, string(resp[1:])) {
			gs.Lane(shard).LeaderChanged()
		}
	})
}

// redirected reports whether the node that rejected a batch named the leader that the next attempt goes to.
func (gs *Set) redirected(shard uint32, rejectedBy, named string) bool {
	return named != "" && named != rejectedBy && named == gs.LeaderOf(shard) && gs.Routing().Has(shard)
}

func (gs *Set) decodeBatchReply(shard uint32, resp []byte) (command.BatchResult, uint64, error) {
	var res command.BatchResult
	if len(resp) == 0 {
		return res, 0, wire.ErrMalformed
	}
	d := wire.Dec{B: resp[1:]}
	switch resp[0] {
	case batchApplied:
		index := d.Uint()
		if d.Bad {
			return res, 0, wire.ErrMalformed
		}
		err := res.Decode(d.B)
		return res, index, err
	case batchNotLeader:
		gs.Hint(shard, string(resp[1:]))
		return res, 0, raftfsm.ErrNotLeader
	default:
		return res, 0, raftfsm.ErrUnknownOutcome
	}
}

// HandleBatch handles a lane batch from another node. It replies with the results, or with the shard's
// leader.
func (gs *Set) HandleBatch(_ string, payload []byte, reply func([]byte, error)) {
	d := wire.Dec{B: payload}
	head := d.Uint()
	shard, wait := uint32(head), time.Duration(head>>lingerShift)*time.Microsecond
	if d.Bad || reply == nil {
		return
	}
	l := gs.Leading(shard)
	if l == nil {
		leader := ""
		if r := gs.Replica(shard); r != nil {
			leader, _ = r.Group.Leader()
		}
		if leader == gs.NodeID {
			leader = "" // this node is elected, but its Lead has not started
		}
		reply(append([]byte{batchNotLeader}, leader...), nil)
		return
	}
	batch := append([]byte(nil), d.B...)
	l.submit(batch, wait, func(res command.BatchResult, index uint64, err error) {
		if err != nil {
			reply([]byte{batchFailed}, nil)
			return
		}
		reply(res.Append(wire.Uint([]byte{batchApplied}, index)), nil)
	})
}

// Fenced returns the newest incarnation of this node that a shard has declared dead, or 0.
func (gs *Set) Fenced() uint64 { return gs.fenced.Load() }

// LaneIncarnation returns the incarnation under which the lanes send, or 0 if they send nothing.
func (gs *Set) LaneIncarnation() uint64 {
	if gs.Routing() == nil {
		return 0
	}
	return gs.Incarnation.Load()
}
