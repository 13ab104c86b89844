package member

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/form"
	"github.com/flotilla-mqtt/flotilla/cluster/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A node that comes back was here before: the others have counted on what its disk held. The disk may be an
// older one now, or there may be a second process with a copy of it. Neither shows in the data directory
// itself. So each node remembers which process another one is, and how far its replicas had come
// (raftfsm/recall.go); who comes back asks the others before it votes, confirms or serves anything
// (comeback.go). This file is the side of those who are asked.

const (
	// probeTimeout is how long a process may take to show that it lives.
	probeTimeout = time.Second
	// twinShown is how long a second process is reported after it was heard of last.
	twinShown = 30 * time.Second
)

// processes are the other nodes as processes.
type processes struct {
	mu sync.Mutex
	// unsure is since when a process asks in place of one that neither answers nor is known to be gone; by
	// node and run.
	unsure map[string]time.Time // guarded by mu
	twins  map[string]twin      // guarded by mu, by node
	moved  map[string]newPlace  // guarded by mu, by node
}

// twin is a node of which two processes run.
type twin struct {
	serves, refused string // where they are
	heard           time.Time
}

// newPlace is where a node has come up, while the control group still has it elsewhere.
type newPlace struct{ to, recorded string }

func newProcesses() *processes {
	return &processes{unsure: map[string]time.Time{}, twins: map[string]twin{}, moved: map[string]newPlace{}}
}

// recollect answers a node that comes back. from is the address that it called from.
func (me *Self) recollect(h *form.Hello, from string) *form.Recollection {
	id, run := h.Self.ID, h.Back.Run
	if id == me.NodeID || run == "" || me.ClusterID() == "" || h.Agreed.Cluster() != me.ClusterID() {
		return nil
	}
	out := &form.Recollection{}
	if !local.Planted("peer-forgets") {
		out.Groups = me.host.Recall(id).Groups
	}
	if me.host.RunOf(id) != run && !local.Planted("run-unchecked") {
		at, _ := me.resolve(id)
		switch me.probe(at, id, run) {
		case probeTwin:
			out.Twin = at
			if h.Self.Addr != at { // else a copy of the configuration, too
				from = h.Self.Addr
			}
			me.known.meetTwin(me.Log, id, twin{serves: at, refused: from})
		case probeSilent:
			out.Unsure = !me.known.waited(id+" "+run, me.groups.LeaseLength()+lease.Margin)
		}
	}
	if h.Back.Enter && out.Twin == "" && !out.Unsure {
		me.meet(id, run, h.Self.Addr)
	}
	return out
}

// meet deals with a process as the node that it says it is. What connects this node with an earlier one is
// closed.
func (me *Self) meet(id, run, addr string) {
	if err := me.host.Meet(id, run); err != nil {
		me.Log.Warn("the process of another node is forgotten with this one", zap.String("peer", id), zap.Error(err))
	}
	me.Port.Replace(id, run)
	recorded := ""
	if rec := me.groups.View().Nodes[id]; rec != nil {
		recorded = rec.ClusterAddr
	}
	me.known.mu.Lock()
	defer me.known.mu.Unlock()
	delete(me.known.unsure, id+" "+run)
	if addr == "" || addr == recorded {
		delete(me.known.moved, id)
		return
	}
	if me.known.moved[id].to != addr {
		me.Log.Info("a node has come up at another address", zap.String("event", "node.joining"), zap.String("peer", id), zap.String("addr", addr), zap.String("before", recorded))
	}
	me.known.moved[id] = newPlace{to: addr, recorded: recorded}
}

// movedTo is where a node has said that it is, until the control group knows something newer.
func (me *Self) movedTo(id, recorded string) (string, bool) {
	me.known.mu.Lock()
	defer me.known.mu.Unlock()
	m, ok := me.known.moved[id]
	return m.to, ok && m.recorded == recorded
}

// waited says whether somebody has asked for so long.
func (a *processes) waited(who string, long time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	since, ok := a.unsure[who]
	if !ok {
		maps.DeleteFunc(a.unsure, func(_ string, since time.Time) bool { return time.Since(since) > time.Hour }) // of processes that are gone
		a.unsure[who] = time.Now()
		return false
	}
	return time.Since(since) >= long
}

func (a *processes) meetTwin(lg *zap.Logger, id string, t twin) {
	t.heard = time.Now()
	a.mu.Lock()
	before := a.twins[id]
	a.twins[id] = t
	a.mu.Unlock()
	if time.Since(before.heard) > twinShown || before.serves != t.serves {
		lg.Warn("a second process has the identity of a node: it is not let in, the first one serves on; stop the second, and give it a data directory of its own",
			zap.String("event", "guard.refused"), zap.String("reason", "duplicate"), zap.String("peer", id), zap.String("serves", t.serves), zap.String("refused", t.refused))
	}
}

// TwinReasons are sentences for the status of the cluster. Of those who know, one says them.
func (me *Self) TwinReasons() (out []string) {
	v := me.groups.View()
	me.known.mu.Lock()
	defer me.known.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(me.known.twins)) {
		t := me.known.twins[id]
		if time.Since(t.heard) > twinShown {
			continue
		}
		teller := ""
		for _, other := range slices.Sorted(maps.Keys(v.Nodes)) {
			if other != id && v.Nodes[other].Up && teller == "" {
				teller = other
			}
		}
		if teller == me.NodeID || teller == "" {
			out = append(out, fmt.Sprintf("two processes say that they are node %s: the one at %s serves, the one at %s is refused: stop that one", id, t.serves, t.refused))
		}
	}
	return out
}

// probeResult is who answers where a node should be.
type probeResult int

const (
	probeGone   probeResult = iota // nobody who is that node
	probeSelf                      // the process that asks
	probeTwin                      // another process of the node
	probeSilent                    // nothing comes back
)

// probe looks who is at the address of a node, in whose name the process run asks.
func (me *Self) probe(addr, id, run string) probeResult {
	if addr == "" {
		return probeGone
	}
	ctx, cancel := context.WithTimeout(me.Ctx, probeTimeout)
	defer cancel()
	conn, info, err := me.Port.DialPeer(ctx, addr, transport.KindJoin)
	if err == nil {
		_ = conn.Close()
	}
	var slow net.Error
	switch {
	case err == nil && info.NodeID != id:
		return probeGone
	case err == nil && info.Run == run:
		return probeSelf
	case err == nil:
		return probeTwin
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &slow) && slow.Timeout(),
		errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH), errors.Is(err, transport.ErrBusy):
		return probeSilent
	}
	return probeGone
}

// admitRun refuses connections of other processes than the one that this node has met, and all while it is
// not in itself.
func (me *Self) admitRun(p transport.PeerInfo) error {
	switch {
	case p.Kind == transport.KindJoin:
		return nil
	case !me.entry.isIn():
		return fmt.Errorf("%w: it has just started", transport.ErrNotFormed)
	}
	if known := me.host.RunOf(p.NodeID); known != "" && p.Run != "" && known != p.Run && !local.Planted("run-unchecked") {
		return fmt.Errorf("%w: node %s is another process here", transport.ErrDuplicate, p.NodeID)
	}
	return nil
}

// errNotIn ends what a node wants of others before they have let it in.
var errNotIn = errors.New("the other nodes have not let this process in yet")

// trustRun is asked before and after another node is dialled. Who answers where a node should be, and was let
// in by the others, is that node: it came back while this one could not be reached.
func (me *Self) trustRun(p transport.PeerInfo) error {
	if !me.entry.isIn() {
		return errNotIn
	}
	if known := me.host.RunOf(p.NodeID); p.Run != "" && known != p.Run {
		if err := me.host.Meet(p.NodeID, p.Run); err != nil {
			return err
		}
		me.Port.Replace(p.NodeID, p.Run)
	}
	return nil
}

// entry is this process on its way in.
type entry struct {
	run  string
	done atomic.Bool
	in   chan struct{} // closed once enough others have let it in
	// wake lets it introduce itself again.
	wake chan struct{} // capacity 1
}

func newEntry() *entry {
	return &entry{run: form.RandomHex(16), in: make(chan struct{}), wake: make(chan struct{}, 1)}
}

func (b *entry) isIn() bool { return b.done.Load() }

// enter is called once.
func (b *entry) enter() {
	b.done.Store(true)
	close(b.in)
}

// refusedBy is told of refusals. Who deals with another process of this node has forgotten this one, or knows
// a newer one.
func (b *entry) refusedBy(_ string, r *transport.RefusedError) {
	if r.Status == transport.StatusDuplicate {
		select {
		case b.wake <- struct{}{}:
		default:
		}
	}
}

// removed tells whether a node was taken out for good.
func (me *Self) removed(id string) bool {
	rec := me.groups.View().Nodes[id]
	return rec != nil && rec.State == command.NodeRemoved || me.recoveries.putOut(id)
}
