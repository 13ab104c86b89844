package group

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A gateway rejects a publish for a full session queue before any subscriber receives it (I29). A gateway
// with a replica of the shard checks that replica. The shard leader tells the other gateways which filters
// lead to full queues.

const (
	// fullPause is the shortest time between two scans for full inboxes, and fullEvery the longest. The scan
	// is repeated because a full session may have changed its subscriptions.
	fullPause = 100 * time.Millisecond
	fullEvery = 5 * time.Second
	// fullMost and fullBytes bound the list in one message. Gateways without a replica can overfill the
	// inboxes that are left out.
	fullMost  = 100_000
	fullBytes = peer.MaxPayload / 2
)

// fullTeller tracks which gateways have the current list of one shard. It runs on the leader.
type fullTeller struct {
	list    []state.FullFilter
	version uint64 // of list, from 1
	looked  time.Time

	mu   sync.Mutex
	told map[string]toldFull // guarded by mu, by node
}

// toldFull names a process and the version of the list that was sent to it.
type toldFull struct{ incarnation, version uint64 }

// tellFull sends the current list to the gateways without a replica. It runs on the duties goroutine and does
// not wait for replies.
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

// due reports whether a node still needs this version of the list, and notes it as sent.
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

// failed marks the list as not sent, so that it is sent again.
func (t *fullTeller) failed(node string, say toldFull) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.told[node] == say {
		delete(t.told, node)
	}
}

// gatewaysWithout returns the processes that are up and have no voting replica of the shard.
func (l *Lead) gatewaysWithout() []ownerKey {
	var out []ownerKey
	for id, rec := range l.gs.View().Nodes {
		if rec.Up && !l.Applies(id) {
			out = append(out, ownerKey{id, rec.Incarnation})
		}
	}
	return out
}

// AppendFull appends the body of wire.AskFull to b. It cuts the list off once b is longer than fullBytes.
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
