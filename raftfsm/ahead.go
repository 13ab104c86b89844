package raftfsm

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// raft has one AppendEntries in flight to each follower (guard G4), and sends it after the leader has stored the
// entries. A pipeline runs ahead of that. It sends entries as soon as raft asks the leader's log to store them
// (Ongaro, "Consensus: Bridging Theory and Practice", section 10.2.1), and does not wait for the previous reply.
// When raft later sends the same entries, the transport answers with the follower's reply to the pipeline.
//
// raft is only told what the follower has replied, in this term, to a message with these very entries. Any
// failure or rejection discards the pipeline. raft then sends the entries itself, and its next success starts a
// new pipeline. So probing, catching up and snapshots all stay with raft.

const (
	// pipelineBytes bounds the entries in flight to one follower. They share the trunk with the heartbeats of all
	// groups.
	pipelineBytes = 2 * maxTrunkEntries
	// pipelineMessages bounds the messages in flight to one follower.
	pipelineMessages = 32
	// pipelineBacklog is how far a follower may fall behind before raft takes over with its larger messages.
	pipelineBacklog = 2 * pipelineBytes
)

// pipeline is the stream of entries to one follower. It is guarded by peers.mu.
type pipeline struct {
	from, sent uint64 // it has sent these entries and all between
	acked      uint64 // the follower has confirmed all entries up to this one
	reply      raft.AppendEntriesResponse
	repliedAt  time.Time

	messages, bytes int  // in flight, including the message that is being built
	window          int  // of messages: 1 until the follower says that it appends asynchronously
	sending         bool // a message is being built or written; only one may be, to keep them in order
	draining        bool // raft sends the next entries itself
	changed         chan struct{}
}

// wake wakes those who wait for a reply.
func (s *pipeline) wake() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

func (q *peer) dropPipeline() {
	if q.pipeline != nil {
		q.pipeline.wake()
		q.pipeline = nil
	}
}

// startPipelineLocked starts a pipeline to a follower to which raft has replicated all entries up to index.
func (p *peers) startPipelineLocked(q *peer, index uint64) {
	if q.pipeline == nil && p.g.trans.trunk != nil && p.kindLocked(q.id) != followerNonvoter {
		q.pipeline = &pipeline{from: index + 1, sent: index, acked: index, window: 1}
		p.pumpLocked(q)
	}
}

// sendAhead hands the entries that the leader is about to store to the pipelines.
//
// A configuration does not go ahead. If the leader lost it in a power loss, a follower that it demotes would neither
// stand for election nor vote for the leader's shorter log, and a group of two would never elect anybody.
func (p *peers) sendAhead(logs []*raft.Log) {
	r, term := p.g.raft(), logs[0].Term
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return
	}
	members := p.g.configuration()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beginLocked(term)
	if p.term != term {
		return
	}
	if hasConfiguration(logs) { // a leader stores it by itself
		p.configureLocked(raft.DecodeConfiguration(logs[0].Data))
		return
	}
	p.newest = logs
	for _, q := range p.known {
		if _, member := suffrage(members, q.id); !member {
			q.dropPipeline()
		}
		p.pumpLocked(q)
	}
}

// endPipelines releases the pipelines and their entries at the end of a leadership.
func (p *peers) endPipelines() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endPipelinesLocked()
}

func (p *peers) endPipelinesLocked() {
	p.newest = nil
	for _, q := range p.known {
		q.dropPipeline()
	}
}

// pumpLocked sends the next message to a follower if there are new entries and the window has room.
func (p *peers) pumpLocked(q *peer) {
	s := q.pipeline
	if s == nil || p.closed || p.known[q.id] != q || len(p.newest) == 0 || s.sent >= p.newest[len(p.newest)-1].Index {
		return
	}
	if s.sending || s.draining || s.messages >= s.window || s.bytes > pipelineBytes-maxTrunkEntries {
		return
	}
	s.sending = true
	s.messages++
	p.wg.Add(1)
	go p.sendNext(q, s, p.term, s.sent+1, p.newest)
}

// sendNext sends one message with the entries from first on, and waits for the reply.
func (p *peers) sendNext(q *peer, s *pipeline, term, first uint64, newest []*raft.Log) {
	defer p.wg.Done()
	req, size := p.g.pipelineMessage(term, first, newest)
	if req == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		s.sending, s.draining = false, true
		s.messages--
		s.wake()
		return
	}
	var reply appendReply
	last, end := lastIndexOf(req), p.g.trans.trunk
	call, err := end.start(q.id, frameAppend, req, &reply)
	if err == nil {
		p.mu.Lock()
		s.sending, s.sent = false, last
		s.bytes += size
		q.told = max(q.told, req.LeaderCommitIndex)
		if planted("ahead-unanswered") {
			s.acked, s.reply, s.repliedAt = last, raft.AppendEntriesResponse{Term: term, Success: true}, time.Now()
			s.wake()
		}
		p.pumpLocked(q)
		p.mu.Unlock()
		err = call.await(end)
	}
	if err == nil {
		p.replied(q.id, req, &reply.AppendEntriesResponse)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if q.pipeline != s {
		return
	}
	if err != nil || !reply.Success || reply.Term != term {
		q.dropPipeline()
		return
	}
	s.messages--
	s.bytes -= size
	s.acked, s.reply, s.repliedAt = max(s.acked, last), reply.AppendEntriesResponse, time.Now()
	if s.window = 1; reply.async {
		s.window = pipelineMessages
	}
	s.wake()
	p.pumpLocked(q)
}

// pipelineMessage builds a message with the entries from first on, and returns their size. newest are the leader's
// last entries, which may not be in its log yet. The message is nil if raft has to send these entries.
func (g *Group) pipelineMessage(term, first uint64, newest []*raft.Log) (req *raft.AppendEntriesRequest, size int) {
	entry := func(index uint64) *raft.Log {
		if index >= newest[0].Index {
			return newest[index-newest[0].Index]
		}
		if e := new(raft.Log); g.log.GetLog(index, e) == nil {
			return e
		}
		return nil
	}
	if g.log.BytesAfter(first-1) > pipelineBacklog {
		return nil, 0
	}
	var entries []*raft.Log
	for i := first; i <= newest[len(newest)-1].Index && len(entries) < maxAppendEntries; i++ {
		e := entry(i)
		if e == nil || size+store.EntrySize(e) > maxTrunkEntries {
			break
		}
		entries, size = append(entries, e), size+store.EntrySize(e)
	}
	// The term is checked after the reads: another leader's entries enter the log only after it has changed.
	before, r := entry(first-1), g.raft()
	commit := r.CommitIndex()
	if len(entries) == 0 || before == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return nil, 0
	}
	self := []byte(g.h.cfg.NodeID)
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self},
		Term:      term, PrevLogEntry: first - 1, PrevLogTerm: before.Term, Entries: entries,
		// A follower commits up to the end of its log, which this message vouches for only as far as it goes.
		LeaderCommitIndex: min(commit, entries[len(entries)-1].Index),
	}, size
}

// answerAhead answers a message of raft from the pipeline, as soon as the follower has confirmed its first entry.
// It removes the entries that are not confirmed yet from req. False means that raft's message must be sent.
func (p *peers) answerAhead(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	if len(req.Entries) == 0 {
		return false
	}
	for {
		answered, changed := p.tryAnswer(id, req, resp)
		if changed == nil {
			return answered
		}
		select {
		case <-changed:
		case <-p.g.ending:
			return false
		}
	}
}

// tryAnswer is one step of answerAhead. It returns a channel if a reply is still to come.
func (p *peers) tryAnswer(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (bool, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.known[id]
	if q == nil || q.pipeline == nil || p.term != req.Term {
		return false, nil
	}
	s, first := q.pipeline, req.Entries[0].Index
	switch {
	case first < s.from: // raft probes further back
	case first <= s.acked:
		// An old reply must not make raft believe that the follower is still in touch.
		if time.Since(s.repliedAt) <= p.g.cfg.Heartbeat/2 {
			*resp = s.reply
			trimEntries(req, s.acked)
			return true, nil
		}
	case s.messages > 0:
		if s.changed == nil {
			s.changed = make(chan struct{})
		}
		return false, s.changed
	}
	q.dropPipeline()
	return false, nil
}

// trimEntries removes the entries above last from req, but keeps the first one. raft takes what req holds after
// the call for what the follower has, and sends the rest next.
func trimEntries(req *raft.AppendEntriesRequest, last uint64) {
	if n := slices.IndexFunc(req.Entries, func(e *raft.Log) bool { return e.Index > last }); n >= 0 {
		req.Entries = req.Entries[:max(n, 1)]
	}
}

// lastIndexOf returns how far a follower's log matches the leader's if it accepts req.
func lastIndexOf(req *raft.AppendEntriesRequest) uint64 {
	if n := len(req.Entries); n > 0 {
		return req.Entries[n-1].Index
	}
	return req.PrevLogEntry
}
