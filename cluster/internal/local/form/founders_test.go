package form

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// TestFoundersShareASecret: three nodes with one secret form a cluster, and count neither
// the node that has another secret nor the one that has none, although their ids come first.
func TestFoundersShareASecret(t *testing.T) {
	f := &formingNodes{servers: map[string]*HelloServer{}}
	addrs := []string{"a1:7400", "a2:7400", "n1:7400", "n2:7400", "n3:7400"}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	strangers, stop := context.WithCancel(ctx)
	var wg, outside sync.WaitGroup
	defer outside.Wait()
	defer stop()
	secrets := map[string]string{"a1": "", "a2": "another", "n1": "secret", "n2": "secret", "n3": "secret"}
	var founders, others []*Formation
	servers := map[*Formation]*HelloServer{}
	for _, id := range slices.Sorted(maps.Keys(secrets)) {
		fm, h := f.node(t, t.TempDir(), id, 3, addrs)
		fm.Cfg.JoinToken, h.Secret, servers[fm] = secrets[id], secrets[id], h
		if secrets[id] == "secret" {
			founders = append(founders, fm)
		} else {
			others = append(others, fm)
		}
	}
	for _, fm := range others {
		outside.Go(func() { _ = fm.Run(strangers, servers[fm]) })
	}
	for _, fm := range founders {
		wg.Go(func() {
			if err := fm.Run(ctx, servers[fm]); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for _, fm := range founders {
		a := fm.Identity.Agreed
		if !fm.Identity.Formed || a == nil || len(a.Members) != 3 || a.has("a1") || a.has("a2") || a.ClusterID != founders[0].Identity.ClusterID() {
			t.Errorf("%s agreed to %+v", fm.Identity.NodeID, a)
		}
	}
}

// TestProofIsOfOneAnswer: a proof that was recorded is worth nothing for
// another question, or for another answer.
func TestProofIsOfOneAnswer(t *testing.T) {
	said := Hello{Self: Member{ID: "n1", Addr: "n1:7400"}, Expect: 3}
	said.Proof = said.prove("secret", "nonce")
	f := &Formation{Cfg: &local.Config{JoinToken: "secret"}, doubted: map[string]bool{"n1": true, "n9": true}}
	if !f.believe(&said, "nonce") {
		t.Fatal("the right proof is not believed")
	}
	for what, change := range map[string]func(*Hello){
		"address": func(h *Hello) { h.Self.Addr = "evil:7400" }, "id": func(h *Hello) { h.Self.ID = "n9" }, "formed": func(h *Hello) { h.Formed = true },
		"agreed": func(h *Hello) { h.Agreed = &Agreement{ClusterID: "x"} }, "no proof": func(h *Hello) { h.Proof = "" }, "proof": func(h *Hello) { h.Proof = said.prove("other", "nonce") },
	} {
		h := said
		change(&h)
		if f.believe(&h, "nonce") {
			t.Errorf("another %s is believed", what)
		}
	}
	if f.believe(&said, "another nonce") {
		t.Error("a recorded proof is believed")
	}
}

// TestFormationBeyondLoopbackNeedsASecret: the port of a node that forms a
// cluster is open to all who reach it.
func TestFormationBeyondLoopbackNeedsASecret(t *testing.T) {
	for i, c := range []struct {
		change func(*local.Config, *Identity)
		ok     bool
	}{
		{func(*local.Config, *Identity) {}, false},
		{func(c *local.Config, _ *Identity) { c.JoinToken = "secret" }, true},
		{func(c *local.Config, _ *Identity) { c.InsecureCluster = true }, true},
		{func(c *local.Config, _ *Identity) { c.ClusterAddr = "127.0.0.1:7400" }, true},
		{func(c *local.Config, _ *Identity) { c.BootstrapExpect = 1 }, true},
		{func(_ *local.Config, id *Identity) { id.Formed = true }, true},
		{func(c *local.Config, _ *Identity) { c.ClusterAddr, c.AdvertiseAddr = "0.0.0.0:7400", "10.0.0.1:7400" }, false},
	} {
		cfg, id := local.Config{ClusterAddr: "10.0.0.1:7400", BootstrapExpect: 3}, Identity{}
		c.change(&cfg, &id)
		if err := NeedsSecret(&cfg, &id); (err == nil) != c.ok || err != nil && !errors.Is(err, local.ErrConfig) {
			t.Errorf("case %d: %v", i, fmt.Sprint(err))
		}
	}
}
