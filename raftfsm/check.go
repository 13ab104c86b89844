package raftfsm

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// checkReplica holds the parts of a replica against each other before it takes part in anything
// (guards G5, G6). Each part is written by this node alone, so a part that is behind the others was
// lost, or comes from an old copy; voting with it could undo what this identity has acknowledged.
func (g *Group) checkReplica(f store.VoteFacts, meta store.StateMeta, hasState bool) error {
	first, last, _ := g.log.Bounds()
	marker, markerTerm := g.snaps.Current()
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("%w: group %d: %s", ErrIdentity, g.cfg.ID, fmt.Sprintf(format, args...))
	}
	lastTerm := markerTerm
	if last > 0 {
		var e raft.Log
		if err := g.log.GetLog(last, &e); err != nil {
			return err
		}
		lastTerm = max(lastTerm, e.Term)
	}
	end := max(last, marker)
	if err := g.tail.Check(end, f); err != nil {
		return refuse("%v", err)
	}
	switch {
	case f.Term == 0 && end > 0:
		return refuse("votes are missing, but the log ends at %d", end)
	case lastTerm > f.Term && !g.votesAreCurrent(f, last):
		return refuse("votes of term %d are older than the log of term %d", f.Term, lastTerm)
	case end < f.Mark:
		return refuse("log ends at %d, but previously held entries up to %d", end, f.Mark)
	case first > 0 && first > marker+1:
		return refuse("log begins at %d, leaving a gap after the snapshot at %d", first, marker)
	case marker > 0 && (!hasState || meta.Index < marker):
		return refuse("state holds entries up to %d, but the snapshot says %d", meta.Index, marker)
	case f.Term == 0 && hasState && meta.Index > 0:
		return refuse("votes are missing, but the state holds entries up to %d", meta.Index)
	case lastTerm > f.Term:
		g.lg.Warn("raising the term to that of entries from a deposed leader", event("storage.recovered"), term(lastTerm))
		return abstainUpTo(g.stable, g.h.cfg.NodeID, lastTerm)
	}
	return nil
}

// votesAreCurrent reports whether the tail file shows that the replica had this term when it wrote its last entry.
// Entries of a later term are then no sign of lost votes: a version without guard G9 took them from a deposed leader.
func (g *Group) votesAreCurrent(f store.VoteFacts, last uint64) bool {
	marker, _ := g.snaps.Current()
	return last >= marker && g.tail.Now.Last == last && g.tail.Now.Term == f.Term
}

// checkMachine holds the loaded machine against what it was when its state was flushed.
func (g *Group) checkMachine(meta store.StateMeta) error {
	_, last, _ := g.log.Bounds()
	marker, _ := g.snaps.Current()
	applied := g.cfg.Machine.Applied()
	if applied < meta.Machine {
		return fmt.Errorf("%w: group %d: state holds entries up to %d, but up to %d were flushed",
			ErrIdentity, g.cfg.ID, applied, meta.Machine)
	}
	if newest := max(last, marker, meta.Streamed); applied > newest {
		return fmt.Errorf("%w: group %d: state holds entries up to %d, but the log ends at %d",
			ErrIdentity, g.cfg.ID, applied, newest)
	}
	return nil
}

// dropSuperseded deletes a log that an installed snapshot has superseded: one that ends before it, or
// that conflicts with it (guard G2). What such a log holds behind the snapshot follows a conflicting
// entry, so none of it is committed.
func (g *Group) dropSuperseded() error {
	first, last, _ := g.log.Bounds()
	marker, term := g.snaps.Current()
	if marker == 0 || first == 0 {
		return nil
	}
	keep := last >= marker && first > marker // it begins behind the snapshot
	if last >= marker && first <= marker {
		var e raft.Log
		if err := g.log.GetLog(marker, &e); err != nil {
			return err
		}
		keep = e.Term == term
	}
	if keep {
		return nil
	}
	g.lg.Warn("discarding a log that the snapshot supersedes", event("storage.recovered"), index(marker))
	return g.log.Wipe(marker)
}
