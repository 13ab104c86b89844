package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// siteNode is a node that has no contact with the other site. It counts its promotions.
type siteNode struct {
	*apitest.Node
	site, state string
	promotions  atomic.Int32
}

func (n *siteNode) SiteStatus(context.Context) view.SiteStatus {
	st := siteExample()
	st.State = n.state
	for i, s := range st.Sites {
		if s.Name != n.site {
			st.Sites[i] = view.Site{Name: s.Name, Nodes: []string{}, Unreachable: s.Nodes, Groups: s.Groups}
		}
	}
	return st
}

func (n *siteNode) PromoteSite(ctx context.Context, name string, dryRun bool) (view.SiteStatus, error) {
	if end, _ := ctx.Deadline(); name != n.site || time.Until(end) < time.Minute {
		return view.SiteStatus{}, view.Refuse(view.CodeQuorumAtRisk, "cannot promote %s within %s", name, time.Until(end))
	}
	if !dryRun {
		n.promotions.Add(1)
	}
	return n.SiteStatus(ctx), nil
}

func serveSite(t *testing.T, site, state string) (*siteNode, string) {
	n := &siteNode{Node: apitest.New(), site: site, state: state}
	return n, serveWith(t, Options{Node: n, NodeID: "n1"})
}

func promoteVia(t *testing.T, dryRun bool, endpoints ...string) error {
	c, err := client.New(client.Options{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	_, err = c.PromoteSite(t.Context(), "b", dryRun)
	return err
}

func TestPromotionFindsItsSite(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nothing responds
	if err != nil {
		t.Fatal(err)
	}
	defer frozen.Close()
	_, cutOff := serveSite(t, "a", view.SitesNoQuorum)
	b, survivor := serveSite(t, "b", view.SitesNoQuorum)
	if err := promoteVia(t, true, survivor); err != nil || b.promotions.Load() != 0 {
		t.Fatalf("dry run: %d promotions, %v", b.promotions.Load(), err)
	}
	if err := promoteVia(t, false, frozen.Addr().String(), cutOff, survivor); err != nil || b.promotions.Load() != 1 {
		t.Fatalf("%d promotions, %v", b.promotions.Load(), err)
	}
}

func TestClientDoesNotPromoteBothSites(t *testing.T) {
	_, promoted := serveSite(t, "a", view.SitesAlone)
	b, cutOff := serveSite(t, "b", view.SitesNoQuorum)
	var p *client.Problem
	err := promoteVia(t, false, cutOff, promoted)
	if !errors.As(err, &p) || p.Status != http.StatusConflict || !strings.Contains(p.Detail, promoted) || b.promotions.Load() != 0 {
		t.Fatalf("%d promotions, %v", b.promotions.Load(), err)
	}
}

func TestTenantKeysCannotUseSites(t *testing.T) {
	n, url := serveSite(t, "b", view.SitesNoQuorum)
	n.Key(t, "root", "admin")
	key := "Bearer " + n.Key(t, "acme", "admin", "tenant:acme")
	for method, path := range map[string]string{"GET": "/sites", "POST": "/sites/b/promote"} {
		if resp, body := call(t, method, url+base+path, "", "Authorization", key); resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s: %d %s", path, resp.StatusCode, body)
		}
	}
}
