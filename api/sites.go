package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	opPromoteSite = "promote-site"
	// promoteTimeout exceeds the node's own wait for the elections, whose error says more than a timeout.
	promoteTimeout = 2 * time.Minute
)

type promoteInput struct {
	Site   string `path:"site" maxLength:"255" doc:"The site that continues."`
	DryRun bool   `query:"dry_run" doc:"Only check that the site has every committed entry."`
}

func (s *Server) siteRoutes(a huma.API) {
	op := operation("get-sites", "/sites", "Get the state of the two sites, and whether each can be promoted")
	op.Description = "The request needs no quorum. The node contacts every other node, and waits 1.5 s for those that are down."
	answer(s, a, op, func(ctx context.Context, _ *struct{}) (view.SiteStatus, error) {
		return s.opt.Node.SiteStatus(ctx), nil
	})

	op = operation(opPromoteSite, "/sites/{site}/promote", "Let one site continue without the other. Never promote both", 404, 409)
	op.Method = http.MethodPost
	op.Description = "Without a quorum, the request needs the bootstrap key or a client certificate. The response comes when " +
		"every group has a leader, or with status 503 after about 35 s. The promotion may then still complete, " +
		"and it is safe to repeat the request."
	answer(s, a, op, func(ctx context.Context, in *promoteInput) (view.SiteStatus, error) {
		about(ctx, "site "+in.Site)
		return s.opt.Node.PromoteSite(ctx, in.Site, in.DryRun)
	})
}

// promotionHints replace the usual advice for an API key that cannot be confirmed: no other node has a quorum either.
func promotionHints() []string {
	return []string{
		"without a quorum, a promotion needs the bootstrap key (--token-file) or an operator certificate " +
			"with the admin role (--cert and --key)",
		"if you have neither, set admin.bootstrap_key_file on this node and restart it",
	}
}

func siteExample() view.SiteStatus {
	site := func(name string, nodes ...string) view.Site {
		return view.Site{Name: name, Nodes: nodes, Unreachable: []string{}, Groups: 9, Promotable: true}
	}
	return view.SiteStatus{
		State: view.SitesProtected, Detail: "every acknowledged message is on disk in both sites, and either can be promoted",
		Groups: 9, Sites: []view.Site{site("a", "n1", "n2"), site("b", "n3", "n4")},
	}
}
