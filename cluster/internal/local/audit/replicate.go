package audit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// maxCopies is the most copies that a request waits for.
	maxCopies = 3
	// requireTimeout bounds Require, and retryPause separates its attempts.
	requireTimeout = 5 * time.Second
	retryPause     = 250 * time.Millisecond
	// attemptsPerWarning limits the log lines of CatchUp.
	attemptsPerWarning = 40
)

// position is a place in the order in which one process has received entries.
type position struct {
	Run string `json:"run"`
	Seq uint64 `json:"seq"`
}

type pullRequest struct {
	After position `json:"after"`
	// Digest saves the transfer after a restart if both nodes have the same entries.
	Digest uint64 `json:"digest"`
}

type pullReply struct {
	Batch   batch    `json:"batch"`
	Next    position `json:"next"`
	Head    uint64   `json:"head"`
	Trouble string   `json:"trouble,omitempty"`
}

// others returns the other members of the cluster, sorted by ID.
func (l *Log) others() (permanent, ephemeral []*state.NodeInfo) {
	nodes := l.control().Nodes
	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		switch n := nodes[id]; {
		case id == l.node.NodeID || n.State == command.NodeRemoved || n.Departed():
		case command.Ephemeral(id):
			ephemeral = append(ephemeral, n)
		default:
			permanent = append(permanent, n)
		}
	}
	return permanent, ephemeral
}

// Commit records an entry and returns its ID once a majority of the permanent nodes, or maxCopies of them,
// have fsynced it, including one in each site. If they cannot, it reports that and still returns, so it is for
// outcomes and for requests that repair the cluster. The other nodes then pull the entry later.
func (l *Log) Commit(ctx context.Context, e view.AuditEntry) string {
	e = l.Record(e)
	limit := timeout
	if e.Result == view.AuditUnknown {
		limit /= 2 // the request has not begun, and its caller's deadline is running
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	if p := l.push(ctx, &e); !p.durable() && e.Result != view.AuditUnknown {
		l.failures.WithLabelValues(reasonUnderReplicated).Inc()
		l.node.Log.Warn("an audit entry is not on enough disks yet", zap.String("event", "audit.under_replicated"),
			zap.String("id", e.ID), zap.Int("copies", p.copies), zap.Int("wanted", quorum(p.members)), zap.Error(p.failure))
	}
	return e.ID
}

// Require records the entry of a request that has not begun, and returns its ID. It also returns an error if too
// few nodes store the entry. The request must not run then.
func (l *Log) Require(ctx context.Context, e view.AuditEntry) (string, error) {
	e = l.Record(e)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requireTimeout)
	defer cancel()
	for {
		// Nodes that are marked down must not stop a cluster that has a quorum.
		p := l.push(ctx, &e)
		want := quorum(p.up)
		if e.Class == view.AuditRead {
			want, p.lacking = 1, nil // stale reads and traces work without a quorum
		}
		if p.copies >= want && len(p.lacking) == 0 {
			return e.ID, nil
		}
		if local.Sleep(ctx, retryPause) != nil {
			l.failures.WithLabelValues(reasonRefused).Inc()
			if len(p.lacking) > 0 {
				return e.ID, fmt.Errorf("%w: it needs %d, and one in each site", errTooFewCopies, want)
			}
			return e.ID, fmt.Errorf("%w: it needs %d", errTooFewCopies, want)
		}
	}
}

func quorum(nodes int) int { return min(nodes/2+1, maxCopies) }

// pushed counts the permanent nodes by their part in a push.
type pushed struct {
	members, up, copies int
	failure             error
	// lacking has the active sites without a copy.
	lacking map[string]bool
}

func (p *pushed) durable() bool { return p.copies >= quorum(p.members) && len(p.lacking) == 0 }

// activeSites returns the sites in which a node that is up has a replica. The others cannot be promoted.
func activeSites(v *state.ControlView) map[string]bool {
	sites := map[string]bool{}
	for _, replicas := range v.Placement {
		for _, id := range replicas {
			if site := setting.SiteOf(v, id); site != "" && v.Nodes[id].Up {
				sites[site] = true
			}
		}
	}
	return sites
}

// push sends an entry to the permanent nodes, and waits until it is durable or every call has ended.
func (l *Log) push(ctx context.Context, e *view.AuditEntry) pushed {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	others, _ := l.others()
	type result struct {
		node string
		err  error
	}
	v := l.control()
	p, results := pushed{members: len(others), lacking: activeSites(v)}, make(chan result, len(others)+1)
	for _, n := range slices.DeleteFunc(others, isDown) {
		p.up++
		wg.Go(func() { results <- result{n.ID, l.ask(ctx, n.ID, wire.AskAuditStore, e, &struct{}{})} })
	}
	if !command.Ephemeral(l.node.NodeID) {
		p.members++
		p.up++
		wg.Go(func() { results <- result{l.node.NodeID, l.Flush(ctx)} })
	}
	for pending := p.up; pending > 0 && !p.durable(); pending-- {
		switch r := <-results; {
		case r.err == nil:
			p.copies++
			delete(p.lacking, setting.SiteOf(v, r.node))
		default:
			p.failure = r.err
		}
	}
	return p
}

func isDown(n *state.NodeInfo) bool { return !n.Up }

// CatchUp copies the log if this node is new, and returns when the copy is fsynced or ctx ends. The node calls it
// before it registers, and so before it can replace another node.
func (l *Log) CatchUp(ctx context.Context) {
	if self := l.control().Nodes[l.node.NodeID]; self != nil && self.Incarnation != 0 {
		return
	}
	for attempt := 0; ; attempt++ {
		err := l.copyLog(ctx)
		if err == nil || local.Sleep(ctx, retryPause) != nil {
			return
		}
		if attempt%attemptsPerWarning == 0 {
			l.node.Log.Warn("the node cannot join until it has copied the audit log", zap.String("event", "audit.copy_failed"), zap.Error(err))
		}
	}
}

// copyLog pulls from so many of the nodes that are up that every quorum of them is represented. After an outage
// all may be marked down, and it asks them anyway.
func (l *Log) copyLog(ctx context.Context) error {
	sources, _ := l.others()
	hasServed := func(n *state.NodeInfo) bool { return n.Incarnation != 0 }
	if up := slices.DeleteFunc(slices.Clone(sources), isDown); len(up) > 0 || !slices.ContainsFunc(sources, hasServed) {
		sources = up
	}
	failed := slices.DeleteFunc(eachNode(ctx, sources, l.pull), func(err error) bool {
		return err == nil || errors.As(err, new(peerTroubleError))
	})
	if len(failed) >= quorum(len(sources)) {
		return errors.Join(failed...)
	}
	return l.Flush(ctx)
}

// peerTroubleError means that a node has sent all its entries, and reports a fault of its audit file.
type peerTroubleError string

func (e peerTroubleError) Error() string { return string(e) }

// Follow pulls from the other nodes in turn until the node stops.
func (l *Log) Follow() {
	// A node that has restarted fetches what it has missed at once.
	l.pullAll(l.node.Ctx, slices.Concat(l.others()))
	for turn := 0; ; turn++ {
		permanent, ephemeral := l.others()
		for _, nodes := range [][]*state.NodeInfo{permanent, ephemeral} {
			if nodes = slices.DeleteFunc(nodes, isDown); len(nodes) > 0 {
				_ = l.pull(l.node.Ctx, nodes[turn%len(nodes)]) // its next turn retries
			}
		}
		if local.Sleep(l.node.Ctx, interval) != nil {
			return
		}
	}
}

func eachNode(ctx context.Context, nodes []*state.NodeInfo, do func(context.Context, *state.NodeInfo) error) []error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { errs[i] = do(ctx, n) })
	}
	wg.Wait()
	return errs
}

// pullAll returns the nodes of which entries may still be missing.
func (l *Log) pullAll(ctx context.Context, nodes []*state.NodeInfo) (missing []view.Unanswered) {
	for i, err := range eachNode(ctx, nodes, l.pullIfUp) {
		if err != nil {
			missing = append(missing, view.Unanswered{Node: nodes[i].ID, Reason: err.Error()})
		}
	}
	return missing
}

func (l *Log) pullIfUp(ctx context.Context, n *state.NodeInfo) error {
	if isDown(n) {
		return errDown
	}
	return l.pull(ctx, n)
}

// pull merges the entries that a node has at the time of the call.
func (l *Log) pull(ctx context.Context, n *state.NodeInfo) error {
	members := l.control().Nodes
	for end := (position{}); ; {
		l.mu.Lock()
		maps.DeleteFunc(l.pulled, func(id string, _ position) bool { return members[id] == nil })
		req := pullRequest{After: l.pulled[n.ID], Digest: l.set.digest}
		l.mu.Unlock()
		var reply pullReply
		if err := l.ask(ctx, n.ID, wire.AskAuditPull, req, &reply); err != nil {
			return err
		}
		if end.Run != reply.Next.Run {
			end = position{reply.Next.Run, reply.Head}
		}
		done := reply.Next.Seq >= end.Seq
		l.mu.Lock()
		if l.set.seq == 0 && reply.Batch.Damaged {
			l.set.damaged = true // a new node has only what the damaged one has left
		}
		l.set.merge(&reply.Batch)
		l.pulled[n.ID] = reply.Next
		if done && l.set.damaged && !reply.Batch.Damaged && !command.Ephemeral(n.ID) {
			l.set.damaged, l.repaired = false, true
		}
		l.mu.Unlock()
		if done && reply.Trouble != "" {
			return peerTroubleError(reply.Trouble)
		} else if done {
			return nil
		}
	}
}

func (l *Log) ask(ctx context.Context, node string, question byte, req, reply any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	raw, err := json.Marshal(req)
	if err != nil {
		return err
	}
	raw, err = l.call(ctx, node, question, raw)
	if err != nil {
		return fmt.Errorf("the request to the node failed: %w", err)
	}
	return json.Unmarshal(raw, reply)
}

// Register adds the handlers for the requests of other nodes.
func (l *Log) Register(q *wire.Questions) {
	q.Handle(wire.AskAuditStore, handler(l.answerStore))
	q.Handle(wire.AskAuditPull, handler(l.answerPull))
}

func handler[Q, A any](answer func(context.Context, *Q) (A, error)) wire.Answer {
	return func(ctx context.Context, d *wire.Dec) ([]byte, error) {
		var req Q
		if err := json.Unmarshal(d.B, &req); err != nil {
			return nil, fmt.Errorf("decode the audit request: %w", err)
		}
		reply, err := answer(ctx, &req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(reply)
	}
}

func (l *Log) answerStore(ctx context.Context, e *view.AuditEntry) (struct{}, error) {
	l.Record(*e)
	return struct{}{}, l.Flush(ctx)
}

func (l *Log) answerPull(_ context.Context, req *pullRequest) (pullReply, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	after := req.After.Seq
	if req.Digest == l.set.digest {
		after = l.set.seq
	} else if req.After.Run != l.run {
		after = 0
	}
	b, next := l.set.since(after)
	return pullReply{Batch: b, Next: position{l.run, next}, Head: l.set.seq, Trouble: l.trouble()}, nil
}
