package raftfsm

import (
	"cmp"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// Guard G12. A replica that is dropped and added again catches up through old memberships, in which it was a voter,
// perhaps the only one. Its vote would then stand for entries that it has forgotten. So it votes for no candidate,
// including itself, until its log is at least as recent as the dropped one. That is the case before its promotion.

// floorSuffix ends the name of the file in droppedDir that has the term and the last index of a dropped log.
const floorSuffix = ".end"

// logPosition identifies an entry.
type logPosition struct{ term, index uint64 }

// before orders the ends of two logs as an election does.
func (p logPosition) before(other logPosition) bool {
	return cmp.Or(cmp.Compare(p.term, other.term), cmp.Compare(p.index, other.index)) < 0
}

// logEnd returns the last entry of the log or the snapshot.
func (g *Group) logEnd() logPosition {
	_, last, _ := g.log.Bounds()
	index, term := g.snaps.Current()
	if last > index {
		index = last
		term, _ = g.termAt(last)
	}
	return logPosition{term, index}
}

// mayVote refuses the vote of a replica that is empty (guard G6), or has less than before it was dropped.
func (g *Group) mayVote() bool {
	end := g.logEnd()
	return end.index > 0 && !end.before(g.voteFloor)
}

// voteFloor returns the position that the log of a group must reach before its replica votes. Older versions
// recorded only the term.
func (h *Host) voteFloor(id uint32) (floor logPosition, err error) {
	term, err := h.droppedTerm(id)
	if err = errors.Join(err, h.readDropped(id, floorSuffix, &floor.term, &floor.index)); floor.term < term {
		floor = logPosition{term: term}
	}
	return floor, err
}

// rememberLogEnd records where the log of a closed group ends. For a corrupt replica the term has to suffice.
func (h *Host) rememberLogEnd(id uint32, dir string, stable StableLog) error {
	var backend store.Backend = h.sharedLog(id)
	if last, err := stable.LastIndex(); err != nil {
		return err
	} else if last > 0 {
		backend = &store.ControlLog{Group: id, Store: stable}
	}
	g := &Group{
		log:   store.NewLog(id, backend, h.cfg.LogCacheBytes, h.fst, h.wd),
		snaps: &store.Snapshots{Group: id, Dir: dir, FS: h.fs},
	}
	err := g.snaps.Load()
	if marker, _ := g.snaps.Current(); err == nil {
		_, err = g.log.LoadFrom(marker)
	}
	if errors.Is(err, ErrCorrupt) {
		return nil
	} else if err != nil {
		return err
	}
	floor, err := h.voteFloor(id)
	if end := g.logEnd(); err == nil && floor.before(end) {
		return h.writeDropped(id, floorSuffix, end.term, end.index)
	}
	return err
}

// belowVoteFloor reports whether the replica has less than before it was dropped.
func (g *Group) belowVoteFloor() bool { return g.logEnd().before(g.voteFloor) }

// resumeElections gives raft its timeouts once the replica may vote. Until then it starts no election: as the only
// voter of an old membership it would raise its term faster than any leader could follow.
func (g *Group) resumeElections() {
	for g.belowVoteFloor() {
		select {
		case <-time.After(g.cfg.Heartbeat / beatsPerTimeout):
		case <-g.stop:
			return
		}
	}
	err := g.reload(func(c *raft.ReloadableConfig) {
		c.HeartbeatTimeout, c.ElectionTimeout = g.conf.HeartbeatTimeout, g.conf.ElectionTimeout
	})
	if err != nil {
		g.h.fst.Fail(err)
	}
}

// reload changes the configuration of the running raft.
func (g *Group) reload(change func(*raft.ReloadableConfig)) error {
	g.reloading.Lock()
	defer g.reloading.Unlock()
	c := g.raft().ReloadableConfig()
	change(&c)
	return g.raft().ReloadConfig(c)
}
