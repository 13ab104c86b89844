package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// leaseWatchEvery is how often the control leader looks for lost leases.
const leaseWatchEvery = 100 * time.Millisecond

// errLeaving refuses the registration of a node whose removal is being committed.
var errLeaving = errors.New("the removal of this node is being committed")

var errOutOfService = errors.New("this node does not register while it is out of service")

// RequestLeases sends a registration or a renewal to the control leader, which may be this node.
func (c *Control) RequestLeases(ctx context.Context, rec command.Node, req lease.Request) (lease.Grant, error) {
	if req.Incarnation == 0 && c.OutOfService() && !c.Cfg.Ephemeral { // without a lease, it would be forgotten
		c.release(ctx)
		return lease.Grant{}, errOutOfService
	}
	if req.Incarnation != 0 {
		c.unreleased.Store(req.Incarnation)
	} else {
		var err error
		if rec.FeatureLevel, err = c.levelToRegister(ctx, rec.FeatureLevel); err != nil {
			return lease.Grant{}, err
		}
	}
	leader := c.groups.LeaderOf(0)
	switch leader {
	case "":
		return lease.Grant{}, local.ErrNoLeader
	case c.NodeID:
		return c.grant(ctx, rec, req)
	}
	ctx, done := c.groups.UntilNewLeader(ctx, 0, leader)
	defer done()
	body := req.Append(nil)
	if req.Incarnation == 0 {
		body = rec.Append(body)
	}
	resp, err := c.peers.Remote(ctx, leader, wire.AskLease, body)
	if err != nil {
		return lease.Grant{}, err
	}
	return lease.DecodeGrant(resp)
}

// GiveLeaseBack tells the control group that this process ends, so that nobody waits
// for its lease. It is a courtesy: without it the lease runs out.
func (c *Control) GiveLeaseBack(ctx context.Context) {
	inc := c.Incarnation.Load()
	if inc == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, group.TransferTimeout)
	defer cancel()
	for began := time.Now(); ; {
		leader := c.groups.LeaderOf(0)
		if leader == "" && time.Since(began) < group.SuccessorWait && local.Sleep(ctx, local.Poll) == nil {
			continue // a replica that has just come back hears of the leader with its next heartbeat
		}
		if leader == "" || leader == c.NodeID {
			return
		}
		_, err := c.peers.Remote(ctx, leader, wire.AskLeave, wire.Uint(wire.Bytes(nil, c.NodeID), inc))
		if nobodyDecided(err) && time.Since(began) < group.SuccessorWait && local.Sleep(ctx, local.Poll) == nil {
			continue // the new leader has not begun its duties yet
		}
		if err != nil {
			c.Log.Debug("could not release the lease", zap.Error(err))
		}
		return
	}
}

// release tells the control leader that this node has dropped its lease, so that nobody waits for its expiry.
func (c *Control) release(ctx context.Context) {
	if inc := c.unreleased.Load(); inc != 0 {
		if _, err := c.groups.AskLeader(ctx, 0, wire.AskLeave, wire.Uint(wire.Bytes(nil, c.NodeID), inc)); err == nil {
			c.unreleased.Store(0)
		}
	}
}

// LastRenewal returns when a node has last renewed its lease. Only the control leader knows that.
func (c *Control) LastRenewal(node string) (time.Time, bool) {
	seen, ok := c.leases.LastSeen(node)
	return seen, ok && c.Leads()
}

// takeOverLeases begins a new leader's record of leases. The leader does not know what its predecessors have
// granted, so it assumes that every node has just got the longest lease that they could grant.
func (c *Control) takeOverLeases(l *leader, term uint64) {
	v := c.groups.View()
	l.term, l.fences = term, make(chan fenceRequest)
	l.serving = c.inherit(v, setting.KeyLostBound, setting.LeaseLength(&c.Cfg, v))
	l.routing = c.inherit(v, setting.KeyRoutingBound, setting.LeaseRouting(&c.Cfg, v))
	c.leases.Restart(placement.AllUp(v), time.Now())
}

// watchLeases declares nodes down, fences gateways, and follows the lease settings.
func (c *Control) watchLeases(ctx context.Context, l *leader) {
	timer := time.NewTimer(tick.Until(leaseWatchEvery))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case req := <-l.fences:
			c.fence(ctx, l, req)
		case <-timer.C:
			timer.Reset(tick.Until(leaseWatchEvery))
			c.declareDown(l)
			v := c.groups.View()
			c.followLength(ctx, l, l.serving, setting.KeyLostBound, setting.LeaseLength(&c.Cfg, v))
			c.followLength(ctx, l, l.routing, setting.KeyRoutingBound, setting.LeaseRouting(&c.Cfg, v))
			c.dropFloors(ctx, l, v)
		}
	}
}

// declareDown proposes a NodeDown for each node whose node lease has expired.
func (c *Control) declareDown(l *leader) {
	now, v := time.Now(), c.groups.View()
	for _, id := range c.leases.Lost(placement.AllUp(v), l.serving.Length()+lease.Margin, now) {
		if !l.serving.Expired(id, now) {
			continue // it holds a lease from before lease.lost_after was lowered
		}
		inc := v.Nodes[id].Incarnation
		c.Log.Warn("node is down: its lease has expired", zap.String("event", "node.down"), zap.String("peer", id), zap.Uint64("incarnation", inc))
		c.leases.Renew(id, now) // propose once per lease length, not per tick
		l.propose(command.AppendNodeDown(nil, &command.NodeDown{Node: id, Incarnation: inc}), func(error) {})
	}
}

// answerLease takes the renewal or registration of another node.
func (c *Control) answerLease(ctx context.Context, d *wire.Dec) ([]byte, error) {
	req, rec := lease.ReadRequest(d), command.Node{ID: d.From}
	if d.Bad || req.Incarnation == 0 && rec.Decode(d.B) != nil || rec.ID != d.From {
		return nil, wire.ErrMalformed
	}
	g, err := c.grant(ctx, rec, req)
	return g.Append(nil), err
}

// grant is the control leader's side of a request. It records the leases first and reads the floors last, as
// fence requires.
func (c *Control) grant(ctx context.Context, rec command.Node, req lease.Request) (lease.Grant, error) {
	l := c.lead.Load()
	if l == nil || !c.groups.View().Formed() {
		return lease.Grant{}, errNotControlLeader
	}
	g := l.record(rec.ID, &req)
	var err error
	if req.Incarnation == 0 {
		g.Incarnation, err = c.register(ctx, l, rec)
	} else {
		g.Incarnation, err = c.prolong(ctx, l, rec.ID, req.Incarnation)
	}
	if err != nil {
		return lease.Grant{}, err
	}
	v := c.groups.View()
	if req.Incarnation != 0 && !isUpAs(v, rec.ID, g.Incarnation) {
		g.Incarnation = 0 // declared down since the confirmation, so its floors may be deleted
	}
	g.Revision, g.Floors = v.Roster.Revision, floorsOf(v, rec.ID, g.Incarnation)
	if v.FeatureLevel >= local.FeatureCurrentView {
		g.Index = v.Index
	}
	return g, nil
}

// record notes the leases that a request may get, and returns their lengths.
func (l *leader) record(node string, req *lease.Request) lease.Grant {
	serving := lease.Renewal{
		Node: node, Incarnation: req.Incarnation, Seq: req.Seq, Wanted: true, Left: req.Left,
		Known: req.Incarnation != 0 && req.Term == l.term,
	}
	routing := serving
	routing.Wanted, routing.Left = req.Routing, req.RoutingLeft
	now := time.Now()
	return lease.Grant{Term: l.term, Length: l.serving.Grant(serving, now), Routing: l.routing.Grant(routing, now)}
}

// register commits a new process of a node, and returns its incarnation.
func (c *Control) register(ctx context.Context, l *leader, rec command.Node) (uint64, error) {
	if !c.leases.BeginRegistration(rec.ID) {
		return 0, errLeaving
	}
	type answer struct {
		inc uint64
		err error
	}
	ch := make(chan answer, 1)
	batch := command.AppendBatch(nil, &command.BatchHeader{}, command.AppendNodeUp(nil, &command.NodeUp{Node: rec}))
	l.merge.Submit(batch, func(res command.BatchResult, _ uint64, err error) {
		inc, err := registered(rec.ID, &res, err)
		c.leases.EndRegistration(rec.ID, err == nil, time.Now())
		ch <- answer{inc, err}
	})
	select {
	case a := <-ch:
		return a.inc, a.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// prolong renews the lease of an incarnation, and returns the node's current incarnation. A different number
// tells the caller that its lease is lost.
//
// A majority must confirm the leader first. A leader that was paused may have a successor, which counts the
// lease from its own election.
func (c *Control) prolong(ctx context.Context, l *leader, node string, incarnation uint64) (uint64, error) {
	heard := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.groups.RenewalTimeout())
	defer cancel()
	if err := l.confirm(ctx); err != nil {
		return 0, fmt.Errorf("%w: %w", errNotControlLeader, err)
	}
	known, ok := c.groups.View().Nodes[node]
	if !ok || !known.Up {
		return 0, nil
	}
	if known.Incarnation == incarnation {
		c.leases.Renew(node, heard)
	}
	return known.Incarnation, nil
}

// registered is the incarnation that a registration has given to a process.
func registered(node string, res *command.BatchResult, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	rs, err := command.DecodeResults(res.Results, 1)
	switch {
	case err != nil || len(rs) != 1:
		return 0, wire.ErrMalformed
	case rs[0].Code != command.OK:
		return 0, fmt.Errorf("%w: node %s was removed from this cluster", local.ErrIdentity, node)
	}
	return rs[0].Incarnation, nil
}

// leave is the control leader's side of a clean stop: the lease is given back. An ephemeral gateway is
// forgotten at once.
func (c *Control) leave(node string, incarnation uint64) error {
	l := c.lead.Load()
	if l == nil {
		return errNotControlLeader
	}
	ch := make(chan error, 1)
	l.propose(command.AppendNodeDown(nil, &command.NodeDown{Node: node, Incarnation: incarnation}), func(err error) { ch <- err })
	err := <-ch
	if err == nil && command.Ephemeral(node) {
		c.forget(c.Ctx, l, ownerKey{node, incarnation})
	}
	return err
}
