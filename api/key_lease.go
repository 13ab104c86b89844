package api

import (
	"context"
	"net/http"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// replicatedKeys is a KeyStore whose keys can be revoked on another node. *cluster.Node implements it.
type replicatedKeys interface {
	// ConfirmAPIKeys returns nil once the store has applied every completed revocation.
	ConfirmAPIKeys(ctx context.Context) error
	// PendingAPIKeyNodes returns the nodes whose keys may be outdated.
	PendingAPIKeyNodes(ctx context.Context) []string
}

// confirmKey refuses a caller's API key unless the node can rule out that the key is revoked (I32).
func (g *gate) confirmKey(ctx context.Context, c *caller) *problem {
	if c.KeyID == "" {
		return nil
	}
	if keys, ok := g.keys.(replicatedKeys); ok && keys.ConfirmAPIKeys(ctx) != nil {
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
	if keys, ok := s.opt.Node.(replicatedKeys); ok && err == nil {
		out.Pending = keys.PendingAPIKeyNodes(ctx)
	}
	return out, err
}
