package raftfsm

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// raft believes that entries are durable when StoreLogs returns. Our log returns earlier, so that raft's main loop
// can take the next entries during an fsync. Everything that relies on durability therefore waits for it itself:
//
//   - A follower holds a successful reply until the entries that it confirms are durable (heldReply).
//   - raft counts the leader's copy at once, so the leader reports a follower's success to raft only for entries
//     that are durable on its own disk too (awaitOwnCopy). Its commit index never passes its durable index.
//   - A follower applies a committed entry only when it is durable on its own disk (durableFSM).
//   - Terms, votes, marks and truncations wait for the whole log (package store).

// appendsAsync decides whether the log may return before logs are durable. It runs on raft's main goroutine.
func (g *Group) appendsAsync(logs []*raft.Log) bool {
	r := g.raft()
	if r == nil {
		return false
	}
	if r.State() != raft.Leader {
		return true
	}
	// A single voter commits without any reply that could be held, and a new configuration may make it one.
	return otherVoters(g.configuration(), g.self()) > 0 && !hasConfiguration(logs)
}

func hasConfiguration(logs []*raft.Log) bool {
	return slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration })
}

// heldReply is a follower's reply that may leave once the entries up to index are durable.
type heldReply struct {
	log   *store.Log // nil: nothing is held
	index uint64
}

// holdReply returns what raft's reply to a request has to wait for. Heartbeats name no entry and wait for nothing.
func holdReply(log *store.Log, command any, reply raft.RPCResponse) heldReply {
	req, isAppend := command.(*raft.AppendEntriesRequest)
	resp, ok := reply.Response.(*raft.AppendEntriesResponse)
	if log == nil || !isAppend || !ok || !resp.Success || planted("follower-replies-unsynced") {
		return heldReply{}
	}
	return heldReply{log: log, index: lastIndexOf(req)}
}

// blocks reports whether wait would block.
func (h heldReply) blocks() bool { return h.log != nil && h.log.Unsynced(h.index) }

// wait blocks until the reply may leave. False means that it never may, because the node is dead.
func (h heldReply) wait() bool {
	if h.log == nil {
		return true
	}
	_, err := h.log.WaitDurable(h.index)
	return err == nil
}

// relayReply passes raft's reply to a request of the group's own stream on, once it may leave.
func (t *serialTransport) relayReply(rpc raft.RPC, replies <-chan raft.RPCResponse, stop <-chan struct{}) {
	select {
	case reply := <-replies:
		if holdReply(t.log, rpc.Command, reply).wait() {
			req, _ := rpc.Command.(*raft.AppendEntriesRequest)
			if resp, ok := reply.Response.(*raft.AppendEntriesResponse); ok && resp.Success && t.room != nil {
				t.room(req)
			}
			rpc.Respond(reply.Response, reply.Error)
		}
	case <-stop:
	}
}

// awaitOwnCopy blocks until the leader's own copy of the entry index of req is durable. It then removes the later
// entries from req that are not durable yet, so that raft does not count the follower for them.
func (t *serialTransport) awaitOwnCopy(req *raft.AppendEntriesRequest, index uint64) error {
	if t.log == nil || planted("leader-counts-unsynced") {
		return nil
	}
	durable, err := t.log.WaitDurable(index)
	if err == nil {
		trimEntries(req, durable)
	}
	return err
}

// awaitApplicable blocks until the entries up to index are durable here. The others may have committed them
// earlier, but the state database must never get ahead of the log. False means that the node is dead.
func (g *Group) awaitApplicable(index uint64) bool {
	if planted("leader-counts-unsynced") && g.leadTerm.Load() != 0 {
		return true
	}
	_, err := g.log.WaitDurable(index)
	return err == nil
}

// durableFSM applies entries only when they are durable on this node.
type durableFSM struct{ *fsm }

// Apply implements raft.FSM.
func (f durableFSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM.
func (f durableFSM) ApplyBatch(logs []*raft.Log) []any {
	if !f.g.awaitApplicable(logs[len(logs)-1].Index) {
		return make([]any, len(logs))
	}
	return f.fsm.ApplyBatch(logs)
}
