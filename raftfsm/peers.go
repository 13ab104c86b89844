package raftfsm

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// peers is what a leader knows of its followers. It carries the messages of our own that go beside
// raft's: the commit nudge (nudge.go) and the confirmation of leadership (readindex.go). Both are
// AppendEntries without entries, legal in Raft, and cost no fsync.
type peers struct {
	g *Group

	mu      sync.Mutex
	closed  bool
	term    uint64 // of the knowledge below
	since   time.Time
	known   map[raft.ServerID]*peer
	tail    struct{ index, term uint64 } // a committed entry, which heartbeats name
	round   uint64                       // of confirmations asked for
	readers []*reader
	commits commitTimes
	newest  []*raft.Log    // the last entries that this leader has asked its log to store
	wg      sync.WaitGroup // couriers

	awaited   uint64      // the last entry that somebody may wait for on every follower
	lateNudge *time.Timer // see nudgeDelay

	sited    quorum.Config // the latest voters if they use sites, or nil (site_commit.go)
	advanced chan struct{} // closed when a quorum may have stored more; nil while nobody waits
}

// peer is one follower in one term.
type peer struct {
	id        raft.ServerID
	match     uint64 // highest entry known to be on its disk
	replica   uint64 // highest entry of which raft itself knows it, which it asks before it hands over
	told      uint64 // highest commit index that was sent to it, behind entries that it has
	awaited   uint64 // the last entry that somebody waits for on its node
	contact   time.Time
	confirmed uint64    // the newest round that it has confirmed
	sending   bool      // a courier is under way
	again     bool      // and has to go once more
	pipeline  *pipeline // nil while raft sends the entries itself (ahead.go)

	progress commitSample // see sampleProgress
}

func newPeers(g *Group) *peers { return &peers{g: g, known: map[raft.ServerID]*peer{}} }

// begin forgets what was known in earlier terms.
func (p *peers) begin(term uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beginLocked(term)
}

func (p *peers) beginLocked(term uint64) {
	if term > p.term {
		p.term, p.since, p.commits = term, time.Now(), nil
		p.endPipelinesLocked()
		clear(p.known)
		if p.g.raft() != nil {
			p.configureLocked(p.g.configuration())
		}
	}
}

func (p *peers) peerLocked(id raft.ServerID) *peer {
	q := p.known[id]
	if q == nil {
		q = &peer{id: id}
		p.known[id] = q
	}
	return q
}

// replied takes note of an answer to AppendEntries.
func (p *peers) replied(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	p.g.heardAnswer(id, req, resp)
	p.mu.Lock()
	p.beginLocked(req.Term)
	ok := req.Term == p.term && resp.Term == req.Term
	behind := false
	if ok {
		q := p.peerLocked(id)
		q.contact = time.Now()
		if resp.Success {
			reached := lastIndexOf(req)
			q.match = max(q.match, reached)
			q.told = max(q.told, min(req.LeaderCommitIndex, reached))
			behind = q.match > q.told
			p.wakeLocked()
		} else { // it lacks what was named: a replica that was made anew, perhaps
			q.match, q.told = 0, 0
			q.dropPipeline()
		}
	}
	p.mu.Unlock()
	if behind {
		p.announce()
	}
}

// replicated notes how far raft's own replication to a follower is.
func (p *peers) replicated(id raft.ServerID, term, index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.beginLocked(term)
	if term != p.term {
		return
	}
	q := p.peerLocked(id)
	if q.replica = index; index > 0 {
		p.startPipelineLocked(q, index)
	}
}

// lacks is how many entries up to last raft has yet to bring to a follower.
func (p *peers) lacks(id raft.ServerID, last uint64) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.known[id]; q != nil {
		return last - min(q.replica, last)
	}
	return last
}

// status lists the followers among members.
func (p *peers) status(members []raft.Server, self raft.ServerID, last uint64) []PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []PeerStatus
	for _, s := range members {
		if s.ID == self {
			continue
		}
		st := PeerStatus{ID: string(s.ID), LagEntries: last}
		if q := p.known[s.ID]; q != nil {
			st.Match, st.LastContact = q.match, q.contact
			st.LagEntries = last - min(q.match, last)
		}
		out = append(out, st)
	}
	return out
}

// silent tells whether a follower has not answered for so long. A term that has just begun gives each that
// time.
func (p *peers) silent(id raft.ServerID, limit time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	heard := p.since
	if q := p.known[id]; q != nil && q.contact.After(heard) {
		heard = q.contact
	}
	return time.Since(heard) > limit
}

// LagBytes returns how many bytes of the log the slowest responding follower still needs, rounded up. That is
// the whole log while a follower receives a snapshot, and 0 on a replica that does not lead.
func (g *Group) LagBytes() int64 {
	p, term := g.peers, g.leadTerm.Load()
	var matches []uint64
	p.mu.Lock()
	for _, q := range p.known {
		if term == p.term && time.Since(q.contact) <= 2*g.cfg.Heartbeat {
			matches = append(matches, q.match)
		}
	}
	p.mu.Unlock()
	if len(matches) == 0 {
		return 0
	}
	return g.log.BytesAfter(slices.Min(matches))
}

// matchOf returns the highest entry known to be on id's disk.
func (p *peers) matchOf(id raft.ServerID) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if q := p.known[id]; q != nil {
		return q.match
	}
	return 0
}

// mostAdvanced picks the voter to hand leadership to.
func (p *peers) mostAdvanced(members []raft.Server, self raft.ServerID) (raft.ServerID, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var best []*peer
	for _, s := range members {
		if q := p.known[s.ID]; q != nil && s.ID != self && s.Suffrage == raft.Voter {
			best = append(best, q)
		}
	}
	if len(best) == 0 {
		return "", false
	}
	q := slices.MaxFunc(best, func(a, b *peer) int {
		return cmp.Or(cmp.Compare(a.match, b.match), a.contact.Compare(b.contact))
	})
	return q.id, true
}

// kickLocked sends a courier to a follower, or sends the one under way once more.
func (p *peers) kickLocked(q *peer) {
	if q.sending {
		q.again = true
		return
	}
	if p.closed {
		return
	}
	q.sending = true
	p.wg.Add(1)
	go p.courier(q)
}

// courier carries messages to one follower until there is nothing to say.
func (p *peers) courier(q *peer) {
	defer p.wg.Done()
	failures := 0
	for {
		req, index, round := p.message(q)
		if req == nil {
			return
		}
		if term, ok := p.g.termAt(index); ok { // this reads the disk if the follower lags
			req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex = index, term, index
		}
		var resp raft.AppendEntriesResponse
		err := p.g.trans.entries(q.id, req, &resp)
		if err == nil && resp.Term == req.Term {
			failures = 0
			p.replied(q.id, req, &resp)
			p.confirm(q, round)
			continue
		}
		// A newer term is for raft to find: it asks the same follower.
		if failures++; !p.retry(q, failures) {
			return
		}
	}
}

// message builds what q has to be told, or ends its courier. index is the commit index to announce, or 0.
func (p *peers) message(q *peer) (req *raft.AppendEntriesRequest, index, round uint64) {
	g := p.g
	commit := g.raft().CommitIndex()
	p.mu.Lock()
	defer p.mu.Unlock()
	term := g.leadTerm.Load()
	wanted := q.confirmed < p.round && len(p.readers) > 0
	commit = min(commit, q.match)
	nudge := !g.noNudge.Load() && q.told < commit && q.told < max(q.awaited, p.awaited)
	if p.closed || term == 0 || term != p.term || p.known[q.id] != q || !wanted && !nudge {
		q.sending, q.again = false, false
		return nil, 0, 0
	}
	q.again = false
	self := []byte(g.h.cfg.NodeID)
	req = &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self},
		Term:      term,
	}
	if nudge {
		q.told = commit // it is not said twice, whatever the answer
		index = commit
	}
	return req, index, p.round
}

// retry waits before a courier goes again after an error. Only readers are worth that: a follower
// that missed a nudge learns the commit index from raft.
func (p *peers) retry(q *peer, failures int) bool {
	p.mu.Lock()
	again := len(p.readers) > 0 && !p.closed
	if !again {
		q.sending, q.again = false, false
	}
	p.mu.Unlock()
	if !again {
		return false
	}
	wait := min(time.Duration(failures)*p.g.cfg.Heartbeat/50, p.g.cfg.Heartbeat/5)
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
	case <-p.g.stop:
	}
	return true
}

// close stops the couriers; their connections are closed by now.
func (p *peers) close() {
	p.mu.Lock()
	p.closed = true
	if p.lateNudge != nil {
		p.lateNudge.Stop()
	}
	readers := p.readers
	p.readers = nil
	p.mu.Unlock()
	for _, r := range readers {
		r.finish(ErrClosed)
	}
	p.wg.Wait()
}

func (p *peers) respondedSince(id raft.ServerID, t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.known[id]
	return q != nil && q.contact.After(t)
}
