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

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// This file answers a node that comes back. The other nodes have relied on what its disk held. The disk may
// have been set back since, or a second process may run on a copy. The data directory itself shows neither.
//
// So each node remembers the process of every other node, and how far its replicas had come
// (raftfsm/peer_progress.go). A returning node asks before it votes, confirms or serves anything (comeback.go).

const (
	// probeTimeout is how long a process may take to show that it lives.
	probeTimeout = time.Second
	// twinShown is how long a second process is reported after it was heard of last.
	twinShown = 30 * time.Second
)

// processes holds what this node knows about the processes of other nodes.
type processes struct {
	mu sync.Mutex
	// unsure has the time when a new process first asked to replace a silent one, by node and run.
	unsure    map[string]time.Time    // guarded by mu
	twins     map[string]twin         // guarded by mu, by node
	announced map[string]announcement // guarded by mu, by node
}

// twin is a node of which two processes run.
type twin struct {
	serves, refused string // the addresses of the two processes
	heard           time.Time
}

func newProcesses() *processes {
	return &processes{unsure: map[string]time.Time{}, twins: map[string]twin{}, announced: map[string]announcement{}}
}

// recollect answers a node that comes back. from is the address that it called from.
func (me *Self) recollect(h *form.Hello, from string) *form.Recollection {
	id, run := h.Self.ID, h.Back.Run
	if id == me.NodeID || run == "" || me.Cfg.Ephemeral || me.ClusterID() == "" || h.Agreed.Cluster() != me.ClusterID() {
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
			if h.Self.Addr != at { // equal if the configuration was copied too
				from = h.Self.Addr
			}
			me.known.meetTwin(me.Log, id, twin{serves: at, refused: from})
		case probeSilent:
			out.Unsure = !me.known.waited(id+" "+run, me.groups.LongestLease()+lease.Margin)
		}
	}
	if h.Back.Enter && out.Twin == "" && !out.Unsure {
		me.meet(id, run, h.Self.Addr)
	}
	return out
}

// meet accepts the process run as node id, and closes the connections to earlier processes of that node.
func (me *Self) meet(id, run, addr string) {
	if err := me.host.Meet(id, run); err != nil {
		me.Log.Warn("could not save the run ID of a peer, it will be lost when this process exits", zap.String("peer", id), zap.Error(err))
	}
	me.Port.Replace(id, run)
	me.noteAddr(id, addr)
	me.known.mu.Lock()
	defer me.known.mu.Unlock()
	delete(me.known.unsure, id+" "+run)
}

// waited reports whether the process who has been asking for at least long.
func (a *processes) waited(who string, long time.Duration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	since, ok := a.unsure[who]
	if !ok {
		// Forget the processes that are gone.
		maps.DeleteFunc(a.unsure, func(_ string, since time.Time) bool { return time.Since(since) > time.Hour })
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
		lg.Warn("rejected a second process with the identity of a running node; stop the second process, and give it its own data directory",
			zap.String("event", "guard.refused"), zap.String("reason", "duplicate"), zap.String("peer", id), zap.String("serves", t.serves), zap.String("refused", t.refused))
	}
}

// TwinReasons returns a sentence for the cluster's status about each node that runs twice. Only one node
// reports a twin: the first other node, by id, that is up.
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
			if other != id && v.Nodes[other].Up && !command.Ephemeral(other) && teller == "" {
				teller = other
			}
		}
		if teller == me.NodeID || teller == "" {
			out = append(out, fmt.Sprintf("two processes claim to be node %s: the one at %s is serving, and the one at %s is rejected: stop the rejected one", id, t.serves, t.refused))
		}
	}
	return out
}

// probeResult says which process answers at the address of a node.
type probeResult int

const (
	probeGone   probeResult = iota // no process of that node
	probeSelf                      // the process that asks
	probeTwin                      // another process of the node
	probeSilent                    // nothing comes back
)

// probe finds out which process answers at addr, the address of node id. run is the process that asks.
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

// admitRun refuses a peer's process if this node has met another process of that peer. It refuses all peers
// until this process is let in itself. Hellos always pass.
func (me *Self) admitRun(p transport.PeerInfo) error {
	switch {
	case p.Kind == transport.KindJoin:
		return nil
	case !me.entry.isIn():
		return fmt.Errorf("%w: it has just started", transport.ErrNotFormed)
	}
	if known := me.host.RunOf(p.NodeID); known != "" && p.Run != "" && known != p.Run && !local.Planted("run-unchecked") {
		return fmt.Errorf("%w: another process is known here as node %s", transport.ErrDuplicate, p.NodeID)
	}
	return nil
}

// errNotIn fails a dial before the other nodes have let this process in.
var errNotIn = errors.New("the other nodes have not admitted this process yet")

// trustRun is called before and after another node is dialled. It accepts an unknown process that answers at
// the node's address. The other nodes have let that process in while this node could not be reached.
func (me *Self) trustRun(p transport.PeerInfo) error {
	if !me.entry.isIn() {
		return errNotIn
	}
	if p.Addr != nil { // it has answered
		if err := me.checkLevel(&p); err != nil {
			return err
		}
	}
	if me.Cfg.Ephemeral || command.Ephemeral(p.NodeID) {
		return nil
	}
	if known := me.host.RunOf(p.NodeID); p.Run != "" && known != p.Run {
		if err := me.host.Meet(p.NodeID, p.Run); err != nil {
			return err
		}
		me.Port.Replace(p.NodeID, p.Run)
	}
	return nil
}

// entry tracks whether the other nodes have let this process in.
type entry struct {
	run  string
	done atomic.Bool
	in   chan struct{} // closed once enough others have let it in
	// wake makes the process introduce itself again.
	wake chan struct{} // capacity 1
}

func newEntry() *entry {
	return &entry{run: form.RandomHex(16), in: make(chan struct{}), wake: make(chan struct{}, 1)}
}

func (b *entry) isIn() bool { return b.done.Load() }

// enter marks the process as let in. It must be called only once.
func (b *entry) enter() {
	b.done.Store(true)
	close(b.in)
}

// refusedBy makes this process introduce itself again when a node refuses it as a duplicate. That node has
// forgotten this process, or knows a newer one.
func (b *entry) refusedBy(_ string, r *transport.RefusedError) {
	if r.Status == transport.StatusDuplicate {
		select {
		case b.wake <- struct{}{}:
		default:
		}
	}
}

// removed reports whether a node was taken out for good.
func (me *Self) removed(id string) bool {
	rec := me.groups.View().Nodes[id]
	return rec != nil && rec.State == command.NodeRemoved || me.recoveries.putOut(id)
}
