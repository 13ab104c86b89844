package gateway

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// wake tells a connection of this node that its queue may have new entries.
func (gw *Gateway) wake(ref command.SessionRef, weak command.WeakNotice, broadcast bool) {
	gw.server.WakeIfBehind(ref, math.MaxUint64, weak, broadcast)
}

// appendWake encodes a wake-up. It has a notice only if there are weak entries, which need feature level 26.
func appendWake(b []byte, ref command.SessionRef, weak command.WeakNotice) []byte {
	if b = wire.Ref(b, ref); weak.End == 0 {
		return b
	}
	b = wire.Uint(wire.Uint(wire.Uint(b, weak.From), weak.End), uint64(len(weak.Sources)))
	for _, source := range weak.Sources {
		b = wire.Uint(b, uint64(source))
	}
	return b
}

// HandleWake wakes a session at the request of its shard's leader.
func (gw *Gateway) HandleWake(_ string, payload []byte, _ func([]byte, error)) {
	d := wire.Dec{B: payload}
	ref := d.Ref()
	var weak command.WeakNotice
	if len(d.B) > 0 {
		weak.From, weak.End = d.Uint(), d.Uint()
		for range d.Count() {
			weak.Sources = append(weak.Sources, uint32(d.Uint()))
		}
	}
	if d.Err() == nil {
		gw.wake(ref, weak, false)
	}
}

// The reply to wire.AskQueueEnds begins with a status byte.
const (
	endsListed    byte = 1
	endsNotLeader byte = 2 // followed by the leader, if known
	endsTooMany   byte = 3 // the list exceeds maxEndsBytes
	endsWithWeak  byte = 4 // each queue also has its WeakEnd; only if one has weak entries
)

// maxEndsBytes limits that reply, to about 30,000 sessions.
const maxEndsBytes = 1 << 20

// pollQueues makes up for lost wake-ups from the shards that have no replica here. It runs at least once a
// second, has at most one request per shard in flight, and does not block.
func (gw *Gateway) pollQueues() {
	if gw.groups.ServesAll() || gw.server.Stats().Connections == 0 {
		return
	}
	for _, l := range gw.groups.Lanes() {
		if gw.groups.ServingReplica(l.Shard) != nil || !gw.polling[l.Shard].CompareAndSwap(false, true) {
			continue
		}
		gw.Go(func() {
			defer gw.polling[l.Shard].Store(false)
			if gw.pollShard(l.Shard) {
				gw.wakeSessions(func(shard uint32) bool { return shard == l.Shard })
			}
		})
	}
}

// pollShard wakes the sessions of a shard that have entries to fetch. It returns true if the leader cannot list
// them. If the leader is unreachable it wakes none, because their fetches would fail too.
func (gw *Gateway) pollShard(shard uint32) (wakeAll bool) {
	for range 2 { // a follower names the leader
		resp, err := gw.askQueueEnds(shard)
		switch {
		case err != nil || len(resp) == 0:
			gw.groups.Hint(shard, "")
		case resp[0] == endsNotLeader:
			gw.groups.Hint(shard, string(resp[1:]))
		default:
			ends, complete := decodeQueueEnds(resp)
			for _, e := range ends {
				gw.server.WakeIfBehind(e.Ref, e.End, command.WeakNotice{End: e.WeakEnd}, false)
			}
			return !complete
		}
	}
	return false
}

// askQueueEnds names no generation, because a needless wake-up is harmless, and switchTo wakes the sessions that
// a split has moved.
func (gw *Gateway) askQueueEnds(shard uint32) ([]byte, error) {
	leader := gw.groups.LeaderOf(shard)
	if leader == "" {
		return nil, local.ErrNoLeader
	}
	ctx, cancel := context.WithTimeout(gw.Ctx, ask.Timeout)
	defer cancel()
	ctx, done := gw.groups.UntilNewLeader(ctx, shard, leader)
	defer done()
	return gw.peers.Ask(ctx, leader, wire.AskQueueEnds, wire.Uint(nil, uint64(shard)))
}

// answerQueueEnds handles wire.AskQueueEnds.
func (gw *Gateway) answerQueueEnds(_ context.Context, d *wire.Dec) ([]byte, error) {
	r := gw.groups.Replica(uint32(d.Uint()))
	if d.Bad || r == nil {
		return []byte{endsNotLeader}, nil
	}
	if !r.Group.IsLeader() {
		leader, _ := r.Group.Leader()
		return append([]byte{endsNotLeader}, leader...), nil
	}
	return encodeQueueEnds(r.State.QueueEnds(d.From)), nil
}

func encodeQueueEnds(ends []state.QueueEnd) []byte {
	resp := []byte{endsListed}
	if slices.ContainsFunc(ends, func(e state.QueueEnd) bool { return e.WeakEnd != 0 }) {
		resp[0] = endsWithWeak
	}
	for _, e := range ends {
		if resp = wire.Uint(wire.Ref(resp, e.Ref), e.End); resp[0] == endsWithWeak {
			resp = wire.Uint(resp, e.WeakEnd)
		}
		if len(resp) > maxEndsBytes {
			return []byte{endsTooMany}
		}
	}
	return resp
}

func decodeQueueEnds(resp []byte) (ends []state.QueueEnd, complete bool) {
	if len(resp) == 0 || resp[0] != endsListed && resp[0] != endsWithWeak {
		return nil, false
	}
	for d := (wire.Dec{B: resp[1:]}); len(d.B) > 0; {
		e := state.QueueEnd{Ref: d.Ref(), End: d.Uint()}
		if resp[0] == endsWithWeak {
			e.WeakEnd = d.Uint()
		}
		if ends = append(ends, e); d.Bad {
			return nil, false
		}
	}
	return ends, true
}

const (
	// refetchRefused is the delay before a session repeats a fetch that its shard has refused during a split.
	refetchRefused = 50 * time.Millisecond
	// refetchFailed is the delay after a fetch that has not reached the shard's leader.
	refetchFailed = time.Second
)

// refetcher wakes the sessions whose fetch was refused or has failed, because no further entry may wake them.
// It holds each connection at most once for each delay. The zero value is ready.
type refetcher struct {
	mu   sync.Mutex
	refs map[time.Duration]map[command.SessionRef]struct{} // guarded by mu; a timer runs for each delay
}

func (f *refetcher) add(ref command.SessionRef, delay time.Duration, wake func(command.SessionKey, uint64)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refs == nil {
		f.refs = map[time.Duration]map[command.SessionRef]struct{}{}
	}
	if f.refs[delay] == nil {
		f.refs[delay] = map[command.SessionRef]struct{}{}
		time.AfterFunc(delay, func() {
			f.mu.Lock()
			refs := f.refs[delay]
			delete(f.refs, delay)
			f.mu.Unlock()
			for ref := range refs {
				wake(ref.SessionKey, ref.Epoch)
			}
		})
	}
	f.refs[delay][ref] = struct{}{}
}
