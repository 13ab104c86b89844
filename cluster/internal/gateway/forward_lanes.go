package gateway

import (
	"context"
	"maps"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// forwardTarget is the forward lane to one incarnation of another node.
type forwardTarget struct {
	inc    uint64
	lane   *lane.Lane
	cancel context.CancelFunc
}

// forwardLane returns the lane to an incarnation of another node, or nil if that incarnation is known to be
// gone. It fails if this node is not allowed to forward.
func (gw *Gateway) forwardLane(node string, incarnation uint64) (*lane.Lane, error) {
	t := (*gw.forwards.Load())[node]
	switch {
	case t != nil && t.inc == incarnation:
		return t.lane, nil
	case t != nil && t.inc > incarnation:
		return nil, nil
	}
	return gw.openForward(node, incarnation)
}

func (gw *Gateway) openForward(node string, incarnation uint64) (*lane.Lane, error) {
	gw.mu.Lock()
	defer gw.mu.Unlock()
	t := (*gw.forwards.Load())[node]
	if t != nil && t.inc == incarnation { // opened concurrently
		return t.lane, nil
	}
	if t != nil && t.inc > incarnation {
		return nil, nil
	}
	if gw.Ctx.Err() != nil || !gw.lease.Held() {
		return nil, local.ErrLeaseLost
	}
	// The control view may be older than the route, but an incarnation that it marks as down never returns.
	if processGone(gw.groups.View(), node, incarnation) {
		return nil, nil
	}
	if t != nil {
		t.cancel()
	}
	l := lane.New(0, gw.NodeID, forwardSender{gw, node}, sealForward(incarnation), gw.groups.LeaseLength()*2, gw.groups.LaneMetrics)
	l.Whole, l.Distance = true, gw.peers.Links.Distance
	l.Reset(gw.Incarnation.Load(), local.ErrLaneReset)
	ctx, cancel := context.WithCancel(gw.Ctx)
	gw.Go(func() { l.RunUntil(ctx, publish.ErrTargetGone) })
	next := maps.Clone(*gw.forwards.Load())
	next[node] = &forwardTarget{inc: incarnation, lane: l, cancel: cancel}
	gw.forwards.Store(&next)
	return l, nil
}

// forwardSender carries forward frames to a node.
type forwardSender struct {
	gw   *Gateway
	node string
}

// SendBatch implements lane.Sender.
func (s forwardSender) SendBatch(_ uint32, frame []byte, done func(command.BatchResult, uint64, error)) {
	s.gw.peers.Links.Call(s.node, peer.KindForward, frame, func(_ []byte, err error) {
		result := "ok"
		if err != nil {
			result = "error"
		}
		s.gw.met.forwards.WithLabelValues(s.node, result).Inc()
		s.gw.met.peers.LoadOrStore(s.node, nil)
		done(command.BatchResult{Code: command.OK}, 0, err)
	})
}

// pruneForwards closes the lanes to incarnations that are gone. Their pending messages need no confirmation.
func (gw *Gateway) pruneForwards(v *state.ControlView) {
	gw.endForwards(func(id string, t *forwardTarget) bool {
		return processGone(v, id, t.inc)
	}, publish.ErrTargetGone)
}

// dropForwards closes all forward lanes after this node has lost its lease.
func (gw *Gateway) dropForwards() {
	gw.endForwards(func(string, *forwardTarget) bool { return true }, session.ErrUnavailable)
}

func (gw *Gateway) endForwards(ends func(string, *forwardTarget) bool, why error) {
	gw.mu.Lock()
	var ended []*forwardTarget
	next := maps.Clone(*gw.forwards.Load())
	for id, t := range next {
		if ends(id, t) {
			ended = append(ended, t)
			delete(next, id)
		}
	}
	if len(ended) > 0 {
		gw.forwards.Store(&next)
	}
	gw.mu.Unlock()
	for _, t := range ended {
		t.lane.Fail(why)
		t.cancel()
	}
}
