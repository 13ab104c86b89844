package raftfsm

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// maxCatchUpEntries keeps a message of tiny entries within half of raft's queue to the state machine. A full queue
// blocks the follower's main loop, which also answers heartbeats.
const maxCatchUpEntries = 64 * maxAppendEntries

// extend adds entries to a message that raft has cut off at maxAppendEntries, up to a limit in bytes. raft continues
// after the last entry that req holds when it is answered. A higher MaxAppendEntries would instead make raft load
// that many entries of any size. The term must be checked afterwards (guard G9).
func (g *Group) extend(id raft.ServerID, req *raft.AppendEntriesRequest) {
	// A follower that has not confirmed the previous entry is being probed, and may reject the message.
	if len(req.Entries) != maxAppendEntries || g.peers.matchOf(id) < req.PrevLogEntry {
		return
	}
	left := min(maxAppendBytes, g.h.logCacheBytes())
	if g.trans.streams.trunkOnly(id) {
		left = maxTrunkEntries
	}
	for _, e := range req.Entries {
		left -= store.EntrySize(e)
	}
	last := min(g.raft().LastIndex(), req.PrevLogEntry+maxCatchUpEntries)
	for i := lastIndexOf(req) + 1; i <= last && left > 0; i++ {
		e := new(raft.Log)
		if g.log.GetLog(i, e) != nil {
			return // raft meets the same error when it reads this entry
		}
		if left -= store.EntrySize(e); left >= 0 {
			req.Entries = append(req.Entries, e)
		}
	}
}

// awaitRoom delays a follower's reply to an extended message until raft's queue to the state machine has room for the
// next one. It gives up before the leader's request times out, and raft's main loop then does the waiting.
func (g *Group) awaitRoom(req *raft.AppendEntriesRequest) {
	if len(req.Entries) <= maxAppendEntries || req.LeaderCommitIndex <= maxCatchUpEntries {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), rpcTimeout(g.cfg.Heartbeat)/2)
	defer cancel()
	g.spawn(func() {
		select {
		case <-g.ending:
			cancel()
		case <-ctx.Done():
		}
	})
	_ = g.applied.wait(ctx, req.LeaderCommitIndex-maxCatchUpEntries)
}

// trimBytes shortens req to limit bytes of entries, but keeps the first entry. It returns the new size.
func trimBytes(req *raft.AppendEntriesRequest, limit int) (size int) {
	for i, l := range req.Entries {
		if i > 0 && size+store.EntrySize(l) > limit {
			req.Entries = req.Entries[:i]
			break
		}
		size += store.EntrySize(l)
	}
	return size
}
