package client

import (
	"context"
	"net/http"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Paths of the users of MQTT, of the access rules, of tenants and of bans.
const (
	PathUsers   = "/api/v1/users"
	PathRules   = "/api/v1/acls"
	PathTenants = "/api/v1/tenants"
	PathBans    = "/api/v1/bans"
)

// ImportUsers stores users with their hashes.
func (c *Client) ImportUsers(ctx context.Context, in view.UserImport) (view.ImportedUsers, error) {
	return decode[view.ImportedUsers](c.Raw(ctx, http.MethodPost, PathUsers+"/import", nil, in))
}

// Rollout says which nodes lack the newest users and rules. The node waits a second for them.
func (c *Client) Rollout(ctx context.Context) (view.Rollout, error) {
	return decode[view.Rollout](c.Raw(ctx, http.MethodGet, PathRules+"/rollout", nil, nil))
}
