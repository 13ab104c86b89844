package group

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A publish is refused where it comes in, before anybody gets it (INVARIANTS I29). A gateway with a replica of the shard asks
// that; the others are told by the shard's leader which filters lead to inboxes that are full.

const (
	// fullPause is the least time between two looks at all sessions, fullEvery the longest while an inbox is full: a session
	// that is full may have changed its subscriptions.
	fullPause = 100 * time.Millisecond
	fullEvery = 5 * time.Second
	// fullMost and fullBytes bound what one message says. Inboxes beyond it take more than their limit from gateways without a replica.
	fullMost  = 100_000
	fullBytes = peer.MaxPayload / 2
)

// fullTeller is the leader's side for one shard.
type fullTeller struct {
	list    []state.FullFilter
	version uint64 // of list, from 1
	looked  time.Time

	mu   sync.Mutex
	told map[string]toldFull // guarded by mu, by node
}

// toldFull is what a process has heard, or is being told.
type toldFull struct{ incarnation, version uint64 }

// tellFull brings the gateways without a replica up to date. It runs on the goroutine of the duties and waits for nobody.
func (l *Lead) tellFull() {
	to := l.gatewaysWithout()
	if len(to) == 0 {
		return
	}
	t := &l.full
	now := time.Now()
	since := now.Sub(t.looked)
	if since >= fullEvery || since >= fullPause && l.fullChanged.Swap(false) {
		t.looked = now
		if list := l.State.FullFilters(fullMost); t.version == 0 || !slices.Equal(list, t.list) {
			t.list, t.version = list, t.version+1
		}
	}
	var body []byte
	for _, key := range to {
		say := toldFull{key.incarnation, t.version}
		if !t.due(key.node, say) {
			continue
		}
		if body == nil {
			body = AppendFull(nil, l.Shard, l.Term, t.version, t.list)
		}
		l.gs.Go(func() {
			ctx, cancel := context.WithTimeout(l.gs.Ctx, ask.Brief)
			defer cancel()
			if _, err := l.gs.peers.Remote(ctx, key.node, wire.AskFull, body); err != nil {
				time.AfterFunc(fullEvery, func() { t.failed(key.node, say) })
			}
		})
	}
}

// due notes that a node is being told, unless it has been.
func (t *fullTeller) due(node string, say toldFull) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.told == nil {
		t.told = map[string]toldFull{}
	}
	if t.told[node] == say {
		return false
	}
	t.told[node] = say
	return true
}

// failed lets a node be told again.
func (t *fullTeller) failed(node string, say toldFull) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.told[node] == say {
		delete(t.told, node)
	}
}

// gatewaysWithout are the processes that are up and have no replica of the shard, or one that is being installed.
func (l *Lead) gatewaysWithout() []ownerKey {
	var out []ownerKey
	for id, rec := range l.gs.View().Nodes {
		if rec.Up && !l.Applies(id) {
			out = append(out, ownerKey{id, rec.Incarnation})
		}
	}
	return out
}

func AppendFull(b []byte, shard uint32, term, version uint64, list []state.FullFilter) []byte {
	b = wire.Uint(wire.Uint(wire.Uint(b, uint64(shard)), term), version)
	for i := range list {
		f := &list[i]
		if b = wire.Bytes(wire.Bytes(wire.Bytes(b, f.Tenant), f.Filter), f.Except); len(b) > fullBytes {
			break
		}
	}
	return b
}
