package member

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// waitToldAfter is how long a node waits for others before it logs that. It is also the first interval
	// between such lines.
	waitToldAfter = 5 * time.Second
	// waitToldMost is the longest time between two lines that say the same.
	waitToldMost = time.Minute
	// rollKeeps is how long an answer counts, so that addresses which are no longer dialled drop out.
	rollKeeps = 20 * time.Second
)

// rollCall records which addresses answer while this node waits for founders, for admission or for a
// majority.
type rollCall struct {
	mu    sync.Mutex
	heard map[string]answered // guarded by mu, by address
}

// answered is the result of the last dial of an address.
type answered struct {
	node, cluster string // the node that answered, and its cluster
	why           string // why there was no answer, "" if there was one
	at            time.Time
}

func (r *rollCall) note(addr string, info transport.PeerInfo, err error) {
	a := answered{node: info.NodeID, cluster: info.ClusterID, at: time.Now()}
	if err != nil {
		a.why = briefly(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.heard == nil {
		r.heard = map[string]answered{}
	}
	r.heard[addr] = a
}

// now returns the answers that count, by address.
func (r *rollCall) now() map[string]answered {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]answered{}
	for addr, a := range r.heard {
		if time.Since(a.at) < rollKeeps {
			out[addr] = a
		}
	}
	return out
}

// briefly returns the cause of a failed dial, without the errors that wrap it.
func briefly(err error) string {
	var refused *transport.RefusedError
	var dns *net.DNSError
	var op *net.OpError
	switch {
	case errors.As(err, &refused):
		return "rejected: " + refused.Message
	case errors.As(err, &dns):
		return dns.Err
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	case errors.As(err, &op):
		return op.Err.Error()
	}
	return err.Error()
}

// WaitsFor describes which nodes a starting node waits for. It returns "" if there are none.
func (me *Self) WaitsFor() string {
	switch {
	case me.Phase().Serving(), me.Incarnation.Load() != 0:
		return ""
	case me.formed.Load():
		return me.waitsForMajority() + me.groups.SiteAdvice() + me.levelAdvice()
	case me.Cfg.BootstrapExpect > 0 && len(me.Cfg.Join) > 0:
		return waitsForFounders(me.NodeID, me.Cfg.BootstrapExpect, me.roll.now())
	case len(me.Cfg.Join) > 0:
		return waitsForCluster(me.NodeID, me.roll.now())
	}
	return ""
}

func waitsForFounders(self string, expect int, heard map[string]answered) string {
	here, silent, listed := []string{self}, []string{}, false
	for _, addr := range slices.Sorted(maps.Keys(heard)) {
		a := heard[addr]
		listed = listed || a.node == self
		if a.why != "" {
			silent = append(silent, addr+" ("+a.why+")")
		} else if !slices.Contains(here, a.node) {
			here = append(here, a.node)
		}
	}
	text := fmt.Sprintf("%d of %d initial members are reachable: %s", len(here), expect, strings.Join(here, ", "))
	switch {
	case len(silent) > 0:
		text += "; no response from " + strings.Join(silent, ", ")
	case len(here) < expect:
		text += fmt.Sprintf("; %d missing, and --join lists no other address: list all initial members on every node", expect-len(here))
	}
	for _, addr := range slices.Sorted(maps.Keys(heard)) {
		if a := heard[addr]; a.cluster != "" {
			return text + "; " + a.node + " is already in a cluster, which admits new nodes only while it has a quorum"
		}
	}
	if !listed && len(here) >= expect {
		text += "; their member list omits this node: its address must be in --join on every node"
	}
	return text
}

func waitsForCluster(self string, heard map[string]answered) string {
	var parts []string
	for _, addr := range slices.Sorted(maps.Keys(heard)) {
		switch a := heard[addr]; {
		case a.why != "":
			parts = append(parts, addr+" ("+a.why+")")
		case a.node == self:
			parts = append(parts, addr+" (this node itself)")
		case a.cluster == "":
			parts = append(parts, fmt.Sprintf("%s (%s, which is not in a cluster)", addr, a.node))
		default:
			parts = append(parts, fmt.Sprintf("%s (%s, whose cluster has no quorum)", addr, a.node))
		}
	}
	return "no cluster member has admitted this node yet: " + strings.Join(parts, ", ")
}

// waitsForMajority names the members that do not answer.
func (me *Self) waitsForMajority() string {
	addrs := map[string]string{}
	for _, m := range me.ident.Agreed.Members {
		addrs[m.ID] = m.Addr
	}
	for id, rec := range me.groups.View().Nodes {
		addrs[id] = rec.ClusterAddr
	}
	maps.DeleteFunc(addrs, func(id, _ string) bool { return id == me.NodeID || me.removed(id) || command.Ephemeral(id) })
	heard, here, silent := me.roll.now(), 1, []string{}
	for _, id := range slices.Sorted(maps.Keys(addrs)) {
		a, asked := heard[addrs[id]]
		switch {
		case asked && a.why == "" && a.node == id:
			here++
		case asked && a.why == "":
			silent = append(silent, fmt.Sprintf("%s (%s is node %s)", id, addrs[id], a.node))
		case asked:
			silent = append(silent, fmt.Sprintf("%s (%s: %s)", id, addrs[id], a.why))
		}
	}
	text := fmt.Sprintf("%d of %d members are reachable, a majority is needed", here, len(addrs)+1)
	if len(silent) > 0 {
		text += "; missing: " + strings.Join(silent, ", ")
	}
	return text
}

// TellWaiting logs which nodes this node waits for, until ctx ends. The interval grows while the text stays
// the same.
func (me *Self) TellWaiting(ctx context.Context) {
	last, pause, next := "", waitToldAfter, time.Now().Add(waitToldAfter)
	for local.Sleep(ctx, waitToldAfter) == nil {
		why := me.WaitsFor()
		if why == "" || why == last && time.Now().Before(next) {
			continue
		}
		if pause = min(2*pause, waitToldMost); why != last {
			last, pause = why, waitToldAfter
		}
		next = time.Now().Add(pause)
		me.Log.Warn("waiting: "+why, zap.String("event", "node.joining"))
	}
}
