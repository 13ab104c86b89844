package api

import (
	"context"
	"net/http"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// confirmKey refuses a caller's API key unless the node can rule out that the key is revoked (I32).
func (g *gate) confirmKey(ctx context.Context, c *caller) *problem {
	if c.KeyID == "" {
		return nil
	}
	if g.keys.ConfirmAPIKeys(ctx) != nil {
		p := newProblem(http.StatusServiceUnavailable, view.CodeNoLeader,
			"this node cannot reach a quorum, so it cannot confirm that the API key is still valid")
		p.Hints = []string{
			"try another node; the key can still read on this one",
			"a bootstrap key (admin.bootstrap_key_file) or a client certificate works without a quorum",
		}
		return p
	}
	if _, _, known := g.keys.APIKey(c.KeyID); !known { // IDs are never reused
		return g.unauthenticated()
	}
	return nil
}

// revokeKey revokes an API key and names the nodes that have not confirmed it.
func (s *Server) revokeKey(ctx context.Context, id string) (view.RevokedAPIKey, error) {
	out := view.RevokedAPIKey{Pending: []string{}}
	err := s.opt.Node.DropAPIKey(ctx, id)
	if err == nil {
		out.Pending = s.opt.Node.PendingAPIKeyNodes(ctx)
	}
	return out, err
}
