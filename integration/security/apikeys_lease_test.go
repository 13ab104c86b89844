package security

import (
	"errors"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api"
	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestAPIKeyNeedsALease_I32 checks that a revocation names a node that has missed it, and that a node without a
// quorum accepts keys only for reading.
func TestAPIKeyNeedsALease_I32(t *testing.T) {
	t.Parallel()
	nodes, _ := clustertest.Form(t, 3, func(*cluster.Config) {})
	ctx, n := t.Context(), nodes[0]
	s, err := api.NewServer(api.Options{
		Node: n, NodeID: n.ID(), Users: n.Access, Rules: n.Access, Tenants: n.Access, History: n.History,
	})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	withKey := func(name string) *client.Client {
		key, err := n.CreateAPIKey(ctx, view.NewAPIKey{Name: name, Role: "admin"}, "test")
		if err != nil {
			t.Fatal(err)
		}
		c, err := client.New(client.Options{Endpoints: []string{server.URL}, Credentials: client.Credentials{Token: key.Key}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.CloseIdle)
		return c
	}
	refusal := func(c *client.Client) string {
		_, err := c.Raw(ctx, "PUT", "/api/v1/loggers/raft", nil, map[string]string{"level": "info"}) // needs no leader
		if p, ok := errors.AsType[*client.Problem](err); ok {
			return p.Code
		}
		return ""
	}
	root, old := withKey("root"), withKey("old")

	clustertest.Stop(t, nodes[2])
	if got, err := root.RevokeAPIKey(ctx, "old"); err != nil || !slices.Equal(got.Pending, []string{nodes[2].ID()}) {
		t.Errorf("pending nodes: %v, %v", got.Pending, err)
	}
	if code := refusal(old); code != view.CodeUnauthenticated {
		t.Errorf("the revoked key gets %q", code)
	}

	clustertest.Stop(t, nodes[1])
	clustertest.WaitFor(t, 15*time.Second, "a refusal without a quorum", func() string {
		if code := refusal(root); code != view.CodeNoLeader {
			return "the problem code is " + code
		}
		return ""
	})
	if _, err := root.Status(ctx); err != nil {
		t.Errorf("the status without a quorum: %v", err)
	}
}
