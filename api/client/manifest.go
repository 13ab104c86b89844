package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PathApply is the route that applies manifests.
const PathApply = "/api/v1/apply"

// ForTenant returns a client with another Options.Tenant. It shares the connections of c.
func (c *Client) ForTenant(name string) *Client {
	other := *c
	other.opt.Tenant = name
	return &other
}

// Export returns the manifest of the cluster, or of the client's tenant if it has one.
func (c *Client) Export(ctx context.Context, secrets bool) (view.ManifestFile, error) {
	return call[view.ManifestFile](ctx, c, http.MethodGet, "/api/v1/export", params("secrets", strconv.FormatBool(secrets)), nil)
}

// Apply changes the cluster to match manifests. Options.Timeout must cover the whole run. If the run stops, the
// *Problem has the report at view.ApplyReportLocation.
func (c *Client) Apply(ctx context.Context, req view.ApplyRequest) (view.ApplyReport, error) {
	return call[view.ApplyReport](ctx, c, http.MethodPost, PathApply, nil, req)
}

// UserCredentials lists the password hashes and pre-shared keys of the users.
func (c *Client) UserCredentials(ctx context.Context, o ListOptions) (List[view.UserCredentials], error) {
	return listOf[view.UserCredentials](ctx, c, "/api/v1/credentials", o, nil)
}

// ReplaceRulesIfUnchanged is ReplaceRules, but fails unless the cluster's ACL is still at list.Revision.
func (c *Client) ReplaceRulesIfUnchanged(ctx context.Context, list view.RuleList) (view.ChangedRules, error) {
	conditional := *c
	conditional.ifMatch = `"` + strconv.FormatUint(list.Revision, 10) + `"`
	return conditional.ReplaceRules(ctx, list)
}

// IfRulesAsOf returns a client whose changes of users fail if the ACL has changed after a revision. It shares the
// connections of c.
func (c *Client) IfRulesAsOf(revision uint64) *Client {
	conditional := *c
	conditional.rulesAsOf = strconv.FormatUint(revision, 10)
	return &conditional
}
