package raftfsm

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// A complete old copy of a data directory agrees with itself (guard G6): only other nodes know that it has
// been further. So each node remembers what it has heard of the replicas on the others. All of it is a lower
// bound of what must be on their disks, so it may be old, and never wrong.

// Standing is how far a replica has come. A node that must say so reads it from its disk; others remember
// what they have heard, in answers and in requests.
type Standing struct {
	// Term is the newest term that the replica has taken part in.
	Term uint64 `json:"term,omitempty"`
	// Index is up to where its log reached in that term.
	Index uint64 `json:"index,omitempty"`
	// Vote is the newest term in which it has given its vote.
	Vote uint64 `json:"vote,omitempty"`
	// Dropped is the last term of a replica of the same group that was deleted here before. Others do not
	// know it.
	Dropped uint64 `json:"-"`
}

// Lacks says that a disk which has s once had more, as another node has heard it. Within a term a log only
// grows: its leader never takes back what a follower has confirmed to it. A newer term proves that the disk
// is younger than what was heard. A replica that was deleted may begin again in the term that it had seen,
// with an empty log.
func (s Standing) Lacks(heard Standing) bool {
	return s.Term < heard.Term || s.Vote < heard.Vote ||
		s.Term == heard.Term && s.Dropped < s.Term && s.Index < heard.Index
}

func (s *Standing) learn(heard Standing) (changed bool) {
	before := *s
	if heard.Term > s.Term {
		s.Term, s.Index = heard.Term, 0
	}
	if heard.Term == s.Term {
		s.Index = max(s.Index, heard.Index)
	}
	s.Vote = max(s.Vote, heard.Vote)
	return *s != before
}

// Acquaintance is what this node remembers of another one.
type Acquaintance struct {
	// Run is the process of it that this node deals with, "" if none has said who it is.
	Run string `json:"run,omitempty"`
	// Groups is how far its replicas have come.
	Groups map[uint32]Standing `json:"groups,omitempty"`
}

// recallFile holds what a node remembers of others: a CRC as eight hexadecimal digits, a line end, and JSON.
const recallFile = "peers"

// recall is the memory of a host.
type recall struct {
	mu      sync.Mutex
	known   map[string]*Acquaintance // guarded by mu
	changes uint64                   // guarded by mu

	saving sync.Mutex // held while the file is written; before mu
	saved  uint64     // guarded by saving: the changes that are in the file
}

func (r *recall) atLocked(node string) *Acquaintance {
	a := r.known[node]
	if a == nil {
		a = &Acquaintance{Groups: map[uint32]Standing{}}
		if r.known == nil {
			r.known = map[string]*Acquaintance{}
		}
		r.known[node] = a
	}
	return a
}

func (r *recall) learn(node string, group uint32, heard Standing) {
	if node == "" || heard == (Standing{}) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.atLocked(node)
	if s := a.Groups[group]; s.learn(heard) {
		a.Groups[group] = s
		r.changes++
	}
}

// heardAnswer takes note of an answer to AppendEntries.
func (g *Group) heardAnswer(from raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	heard := Standing{Term: resp.Term}
	if resp.Success && resp.Term == req.Term {
		heard.Index = req.PrevLogEntry
		if n := len(req.Entries); n > 0 {
			heard.Index = req.Entries[n-1].Index
		}
	}
	g.h.recall.learn(string(from), g.cfg.ID, heard)
}

// heardVote takes note of a vote that was given to this replica.
func (g *Group) heardVote(from raft.ServerID, term uint64) {
	g.h.recall.learn(string(from), g.cfg.ID, Standing{Term: term, Vote: term})
}

// heardRequest takes note of what another replica shows by asking: who leads has what it calls committed, and
// whoever stands for election has written the term down.
func (g *Group) heardRequest(command any) {
	switch m := command.(type) {
	case *raft.AppendEntriesRequest:
		g.h.recall.learn(string(m.ID), g.cfg.ID, Standing{Term: m.Term, Index: m.LeaderCommitIndex})
	case *raft.RequestVoteRequest:
		g.h.recall.learn(string(m.ID), g.cfg.ID, Standing{Term: m.Term})
	}
}

// Recall returns what this node remembers of another one.
func (h *Host) Recall(node string) Acquaintance {
	h.recall.mu.Lock()
	defer h.recall.mu.Unlock()
	a := h.recall.known[node]
	if a == nil {
		return Acquaintance{}
	}
	out := *a
	out.Groups = maps.Clone(a.Groups)
	return out
}

// RunOf is the process that a node is, as far as this node knows, or "".
func (h *Host) RunOf(node string) string {
	h.recall.mu.Lock()
	defer h.recall.mu.Unlock()
	if a := h.recall.known[node]; a != nil {
		return a.Run
	}
	return ""
}

// Meet remembers the process that is a node from now on. It is on the disk when Meet returns.
func (h *Host) Meet(node, run string) error {
	r := &h.recall
	r.mu.Lock()
	if a := r.atLocked(node); a.Run != run {
		a.Run = run
		r.changes++
	}
	r.mu.Unlock()
	return h.SaveRecall()
}

// SaveRecall writes down what was heard since the last time.
func (h *Host) SaveRecall() error {
	r := &h.recall
	r.saving.Lock()
	defer r.saving.Unlock()
	r.mu.Lock()
	changes := r.changes
	if changes == r.saved {
		r.mu.Unlock()
		return nil
	}
	body, err := json.Marshal(r.known)
	r.mu.Unlock()
	if err == nil {
		err = store.WriteFile(h.fs, h.cfg.Dir, recallFile+".tmp", recallFile, fmt.Appendf(nil, "%08x\n%s", crc32.Checksum(body, store.Castagnoli), body))
	}
	if err != nil {
		return fmt.Errorf("save peer progress: %w", err)
	}
	r.saved = changes
	return nil
}

// loadRecall reads the memory. One that is damaged is no reason to stay away: the other nodes have theirs.
func (h *Host) loadRecall() {
	b, err := store.ReadFile(h.fs, h.fs.PathJoin(h.cfg.Dir, recallFile), 64<<20)
	if oserror.IsNotExist(err) {
		return
	}
	known := map[string]*Acquaintance{}
	var sum uint32
	if err == nil {
		if _, err = fmt.Sscanf(string(b[:min(8, len(b))]), "%08x", &sum); err == nil && (len(b) < 9 || sum != crc32.Checksum(b[9:], store.Castagnoli)) {
			err = ErrCorrupt
		}
	}
	if err == nil {
		err = json.Unmarshal(b[9:], &known)
	}
	if err != nil {
		h.lg.Warn("saved peer progress is lost: this node cannot detect whether a peer's disk was rolled back", zap.String("file", recallFile), errField(err))
		return
	}
	for _, a := range known {
		if a.Groups == nil {
			a.Groups = map[uint32]Standing{}
		}
	}
	h.recall.known = known
}

// ForgetPeers deletes what the node of a data directory, which is stopped, knows of others: after a recovery
// they begin with less than they had.
func ForgetPeers(dir string) error {
	fs := vfs.Default
	if err := fs.Remove(fs.PathJoin(dir, recallFile)); err != nil && !oserror.IsNotExist(err) {
		return fmt.Errorf("delete peer progress: %w", err)
	}
	return store.SyncDir(fs, dir)
}

// Standings say how far the replicas of this node have come: those that are open, and those that were
// deleted.
func (h *Host) Standings() (map[uint32]Standing, error) {
	out := map[uint32]Standing{}
	dropped, err := h.fs.List(h.fs.PathJoin(h.cfg.Dir, droppedDir))
	if err != nil && !oserror.IsNotExist(err) {
		return nil, err
	}
	for _, name := range dropped {
		var id uint32
		if n, err := fmt.Sscanf(name, "%d", &id); n != 1 || err != nil || fmt.Sprint(id) != name {
			continue // of a drop under way
		}
		term, err := h.droppedTerm(id)
		if err != nil {
			return nil, err
		}
		out[id] = Standing{Term: term, Vote: term, Dropped: term}
	}
	for _, g := range h.openGroups() {
		s, err := g.standing()
		if err != nil {
			return nil, err
		}
		s.Dropped = out[g.cfg.ID].Dropped
		out[g.cfg.ID] = s
	}
	return out, nil
}

// standing reads the end of the log before the term: if both are of one term, the log has not been cut
// between.
func (g *Group) standing() (Standing, error) {
	_, last, _ := g.log.Bounds()
	marker, _ := g.snaps.Current()
	s := Standing{Index: max(last, marker), Term: g.raft().CurrentTerm()}
	vote, err := g.stable.LoadUint(store.KeyVoteTerm)
	if err != nil && !store.IsNotFound(err) {
		return s, err
	}
	s.Vote = vote
	return s, nil
}
