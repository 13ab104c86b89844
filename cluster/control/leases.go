package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/group"
	"github.com/flotilla-mqtt/flotilla/cluster/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// leaseWatchEvery is how often the control leader looks for lost leases.
const leaseWatchEvery = 100 * time.Millisecond

// errLeaving refuses the registration of a node whose removal is being committed.
var errLeaving = errors.New("the removal of this node is being committed")

// RenewLease asks the control leader to renew the lease of an incarnation, or with 0 to register this
// process. It returns the incarnation that the node has from now on, and the leader's revision of users and
// rules.
func (c *Control) RenewLease(ctx context.Context, rec command.Node, inc uint64) (got, revision uint64, err error) {
	leader := c.groups.LeaderOf(0)
	if leader == c.NodeID {
		type answer struct {
			inc uint64
			err error
		}
		ch := make(chan answer, 1)
		c.renew(rec, inc, func(inc uint64, err error) { ch <- answer{inc, err} })
		select {
		case a := <-ch:
			return a.inc, c.groups.View().Roster.Revision, a.err
		case <-ctx.Done():
			return 0, 0, context.Cause(ctx)
		}
	}
	if leader == "" {
		return 0, 0, local.ErrNoLeader
	}
	resp, err := c.peers.Links.CallWait(ctx, leader, peer.KindLeaseRenew, rec.Append(wire.Uint(nil, inc)))
	if err != nil {
		return 0, 0, err
	}
	d := wire.Dec{B: resp}
	if got = d.Uint(); len(d.B) > 0 {
		revision = d.Uint()
	}
	return got, revision, d.Err()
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
			c.Log.Debug("the lease was not given back", zap.Error(err))
		}
		return
	}
}

// LastRenewal returns when a node has last renewed its lease. Only the control leader knows that.
func (c *Control) LastRenewal(node string) (time.Time, bool) {
	seen, ok := c.leases.LastSeen(node)
	return seen, ok && c.Leads()
}

// watchLeases declares a node down when its lease has ended.
func (c *Control) watchLeases(ctx context.Context, l *leader) {
	for local.Sleep(ctx, leaseWatchEvery) == nil {
		v := c.groups.View()
		for _, id := range c.leases.Lost(placement.AllUp(v), c.groups.LeaseLength()+lease.Margin, time.Now()) {
			inc := v.Nodes[id].Incarnation
			c.Log.Warn("node is down: its lease has ended", zap.String("event", "node.down"), zap.String("peer", id), zap.Uint64("incarnation", inc))
			c.leases.Renew(id, time.Now()) // propose once per lease length, not per tick
			l.propose(command.AppendNodeDown(nil, &command.NodeDown{Node: id, Incarnation: inc}), func(error) {})
		}
	}
}

// HandleRenew takes the renewal or registration of another node, and replies with that node's incarnation.
// The revision of users and rules follows, unless it is 0.
func (c *Control) HandleRenew(from string, payload []byte, reply func([]byte, error)) {
	d := wire.Dec{B: payload}
	inc := d.Uint()
	var rec command.Node
	if d.Bad || rec.Decode(append([]byte(nil), d.B...)) != nil || rec.ID != from || reply == nil {
		return
	}
	c.renew(rec, inc, func(got uint64, err error) {
		answer := wire.Uint(nil, got)
		if revision := c.groups.View().Roster.Revision; revision != 0 {
			answer = wire.Uint(answer, revision)
		}
		reply(answer, err)
	})
}

// renew is the control leader's side of a renewal. incarnation 0 registers a
// process; done is told the incarnation that the node has from now on.
func (c *Control) renew(rec command.Node, incarnation uint64, done func(uint64, error)) {
	l := c.lead.Load()
	if l == nil {
		done(0, errNotControlLeader)
		return
	}
	if incarnation != 0 {
		c.Go(func() { done(c.prolong(l, rec.ID, incarnation)) })
		return
	}
	if c.groups.View().ClusterID == "" {
		done(0, errNotControlLeader) // not formed yet
		return
	}
	if !c.leases.BeginRegistration(rec.ID) {
		done(0, errLeaving)
		return
	}
	batch := command.AppendBatch(nil, &command.BatchHeader{}, command.AppendNodeUp(nil, &command.NodeUp{Node: rec}))
	l.merge.Submit(batch, func(res command.BatchResult, _ uint64, err error) {
		inc, err := registered(rec.ID, &res, err)
		c.leases.EndRegistration(rec.ID, err == nil, time.Now())
		done(inc, err)
	})
}

// prolong renews the lease of an incarnation, and returns the node's current incarnation. A different number
// tells the caller that its lease is lost.
//
// A majority must confirm the leader first. A leader that was paused may have a successor, which counts the
// lease from its own election.
func (c *Control) prolong(l *leader, node string, incarnation uint64) (uint64, error) {
	heard := time.Now()
	ctx, cancel := context.WithTimeout(c.Ctx, c.groups.LeaseRenew())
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

// leave is the control leader's side of a clean stop: the lease is given back.
func (c *Control) leave(node string, incarnation uint64) error {
	l := c.lead.Load()
	if l == nil {
		return errNotControlLeader
	}
	ch := make(chan error, 1)
	l.propose(command.AppendNodeDown(nil, &command.NodeDown{Node: node, Incarnation: incarnation}), func(err error) { ch <- err })
	return <-ch
}
