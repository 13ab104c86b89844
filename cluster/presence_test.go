package cluster_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// presence is a webhook receiver that follows rules 1 and 2 of docs/webhooks.md.
type presence struct {
	mu      sync.Mutex
	clients map[string]view.Event
}

func (p *presence) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var batch struct{ Data []view.Event }
	if err := json.NewDecoder(r.Body).Decode(&batch); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range batch.Data {
		if known := p.clients[e.Client].Epoch; e.Epoch > known || e.Epoch == known && e.Type == "client.disconnected" {
			p.clients[e.Client] = e
		}
	}
}

func (p *presence) await(t *testing.T, client, typ, reason string, n *cluster.Node, incarnation uint64) {
	t.Helper()
	clustertest.WaitFor(t, time.Minute, fmt.Sprint(typ, " of ", client, " on ", n.ID()), func() string {
		p.mu.Lock()
		defer p.mu.Unlock()
		if e := p.clients[client]; e.Type != typ || e.Reason != reason || e.Node != n.ID() || e.Incarnation != incarnation {
			return fmt.Sprintf("the receiver has %+v", e)
		}
		return ""
	})
}

func TestAReceiverKeepsPresenceAcrossTakeoverAndCrash(t *testing.T) {
	t.Parallel()
	p := &presence{clients: map[string]view.Event{}}
	receiver := httptest.NewServer(p)
	t.Cleanup(receiver.Close)
	nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) {
		cfg.Settings.Shards, cfg.Drain.LBDelay = 1, 0
		cfg.Webhooks = []local.Webhook{{
			URL: receiver.URL, Secrets: [][]byte{make([]byte, 32)}, Events: []string{"client.connected", "client.disconnected"},
		}}
	})
	survivor, victim := nodes[0], nodes[2]
	first, second := survivor.Incarnation.Load(), victim.Incarnation.Load()
	for _, id := range []string{"moves", "stays"} {
		t.Cleanup(clustertest.Dial(t, victim, id, true, nil).Abort)
	}
	t.Cleanup(clustertest.Dial(t, survivor, "moves", true, nil).Abort)
	p.await(t, "stays", "client.connected", "", victim, second)

	victim.Kill()
	p.await(t, "stays", "client.disconnected", "node_lost", victim, second)
	p.await(t, "moves", "client.connected", "", survivor, first)
}
