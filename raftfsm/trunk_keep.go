package raftfsm

import (
	"time"
)

// keepEvery is how often a node checks that its trunks are open.
const keepEvery = time.Second

// KeepTrunks opens trunks before they are needed, so that an election needs no new connection: to the members of each
// group in which this node votes, and to the nodes that others returns. It must follow OpenTrunk. others must
// not block.
func (h *Host) KeepTrunks(others func() []string) {
	t := h.trunk.Load()
	t.attend(func() {
		tick := time.NewTicker(keepEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-t.detector.stop:
				return
			}
			for node := range h.trunkPeers(others()) {
				t.link(node).keep()
			}
		}
	})
}

func (h *Host) trunkPeers(others []string) map[string]bool {
	nodes := map[string]bool{}
	for _, node := range others {
		nodes[node] = true
	}
	for _, g := range h.openGroups() {
		if g.hasVote() {
			for _, s := range g.configuration().Servers {
				nodes[string(s.ID)] = true
			}
		}
	}
	delete(nodes, h.cfg.NodeID)
	return nodes
}

// keep dials the node if necessary, and pings a stream that has been idle. It does not block.
//
// The ping is a poll for TrunkGroup. The failure detector does not count a poll as a sign of life, and the receiver
// answers it without its disk.
func (l *trunkLink) keep() {
	if !l.keeping.CompareAndSwap(false, true) {
		return
	}
	l.t.attend(func() {
		defer l.keeping.Store(false)
		e := &trunkEnd{closed: l.t.detector.stop, patience: trunkPatience, dial: 2 * defaultHeartbeat}
		s, err := l.stream(e)
		if err != nil {
			return
		}
		if s.heard.Load() == s.heardAtKeep {
			_ = s.call(frame{kind: framePoll, group: TrunkGroup, body: &pollRequest{}}, new(pollResponse), e) // the next turn retries
		}
		s.heardAtKeep = s.heard.Load()
	})
}

// established returns the stream to the node, or nil. It never dials.
func (l *trunkLink) established() *trunkStream {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.current; s != nil && !s.ended() {
		return s
	}
	return nil
}
