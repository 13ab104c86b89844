package group

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// maxContactAge is the age from which a contact is not reported.
const maxContactAge = time.Hour

var errNoControlContact = errors.New("this node has no contact with a quorum of the control group")

// askControlContact asks the voters of the control group whether it has a quorum, if this node leads a shard and does
// not hear the control leader. One broken link would otherwise stop the shard's timers. It does not block.
func (gs *Set) askControlContact() {
	g, maxGap := gs.Group(0), max(minOutage, gs.Cfg.Raft.Heartbeat)
	if g == nil || time.Since(g.QuorumContact()) < maxGap/2 ||
		!slices.ContainsFunc(gs.Replicas(), func(r *Replica) bool { return r.Group.IsLeader() }) {
		return
	}
	for _, m := range g.Members() {
		if m.Voter && m.ID != gs.NodeID {
			gs.Go(func() { gs.learnControlContact(m.ID, maxGap) })
		}
	}
}

func (gs *Set) learnControlContact(node string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(gs.Ctx, timeout)
	defer cancel()
	asked := time.Now()
	raw, err := gs.peers.Remote(ctx, node, wire.AskControlContact, nil)
	ageMS, n := binary.Uvarint(raw)
	if err != nil || n <= 0 || ageMS > uint64(maxContactAge.Milliseconds()) {
		return
	}
	contact := asked.Add(-time.Duration(ageMS) * time.Millisecond)
	for {
		known := gs.reportedContact.Load()
		if known != nil && known.After(contact) || gs.reportedContact.CompareAndSwap(known, &contact) {
			return
		}
	}
}

// answerControlContact reports only this node's own contact, so that two nodes cannot keep each other's clocks running.
func (gs *Set) answerControlContact(context.Context, *wire.Dec) ([]byte, error) {
	if g := gs.Group(0); g != nil {
		if age := time.Since(g.QuorumContact()); age < maxContactAge {
			return wire.Uint(nil, uint64(age.Milliseconds())), nil
		}
	}
	return nil, errNoControlContact
}
