package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PathWhoAmI is the route that describes the caller.
const PathWhoAmI = "/api/v1/whoami"

// WhoAmI returns the identity and the role of the caller.
func (c *Client) WhoAmI(ctx context.Context) (view.Caller, error) {
	return get[view.Caller](ctx, c, PathWhoAmI)
}

// Login returns how to get a token by single sign-on. It needs no credentials.
func (c *Client) Login(ctx context.Context) (view.Login, error) {
	return get[view.Login](ctx, c, "/api/v1/login")
}

// APIKeys lists the API keys, without their secrets.
func (c *Client) APIKeys(ctx context.Context, o ListOptions) (List[APIKey], error) {
	return listOf[APIKey](ctx, c, PathAPIKeys, o, nil)
}

// APIKey returns an API key by its ID or its name.
func (c *Client) APIKey(ctx context.Context, id string) (APIKey, error) {
	return get[APIKey](ctx, c, One(PathAPIKeys, id))
}

// Audit lists the audit log, newest first. Missing and Expired say when the list may be incomplete.
func (c *Client) Audit(ctx context.Context, o ListOptions) (List[AuditEntry], error) {
	return listOf[AuditEntry](ctx, c, PathAudit, o, nil)
}

// Users lists the MQTT users.
func (c *Client) Users(ctx context.Context, o ListOptions) (List[view.User], error) {
	return listOf[view.User](ctx, c, PathUsers, o, nil)
}

// SearchUsers lists the users whose name or groups contain a text.
func (c *Client) SearchUsers(ctx context.Context, text string, o ListOptions) (List[view.User], error) {
	return listOf[view.User](ctx, c, pathSearch+"users", o, params("text", text))
}

// User returns an MQTT user.
func (c *Client) User(ctx context.Context, name string) (view.User, error) {
	return get[view.User](ctx, c, One(PathUsers, name))
}

// CreateUser creates an MQTT user.
func (c *Client) CreateUser(ctx context.Context, u view.NewUser) (view.ChangedUser, error) {
	return call[view.ChangedUser](ctx, c, http.MethodPost, PathUsers, nil, u)
}

// ChangeUser changes the password, the groups or the state of a user.
func (c *Client) ChangeUser(ctx context.Context, name string, change view.UserChange) (view.ChangedUser, error) {
	return call[view.ChangedUser](ctx, c, http.MethodPatch, One(PathUsers, name), nil, change)
}

// DeleteUser removes a user and deletes its sessions.
func (c *Client) DeleteUser(ctx context.Context, name string) (view.ChangedUser, error) {
	return call[view.ChangedUser](ctx, c, http.MethodDelete, One(PathUsers, name), nil, nil)
}

// Rules returns the ACL rules in evaluation order.
func (c *Client) Rules(ctx context.Context) (view.RuleList, error) {
	return get[view.RuleList](ctx, c, PathRules)
}

// CreateRule adds an ACL rule.
func (c *Client) CreateRule(ctx context.Context, r view.NewRule) (view.ChangedRules, error) {
	return call[view.ChangedRules](ctx, c, http.MethodPost, PathRules, nil, r)
}

// ReplaceRules replaces all ACL rules atomically, whatever the revision of the list is.
func (c *Client) ReplaceRules(ctx context.Context, list view.RuleList) (view.ChangedRules, error) {
	if list.Rules == nil {
		list.Rules = []view.Rule{} // the API rejects null
	}
	return call[view.ChangedRules](ctx, c, http.MethodPut, PathRules, nil, list)
}

// ChangeRuleOptions changes acl.default and acl.filters.
func (c *Client) ChangeRuleOptions(ctx context.Context, o view.RuleOptions) (view.ChangedRules, error) {
	return call[view.ChangedRules](ctx, c, http.MethodPatch, PathRules, nil, o)
}

// DeleteRule removes an ACL rule.
func (c *Client) DeleteRule(ctx context.Context, id uint64) (view.ChangedRules, error) {
	return call[view.ChangedRules](ctx, c, http.MethodDelete, One(PathRules, strconv.FormatUint(id, 10)), nil, nil)
}

// TestRules returns whether the ACL allows an action, and which rule decides. action is view.ActionPublish,
// view.ActionSubscribe or view.ActionReceive.
func (c *Client) TestRules(ctx context.Context, user, clientID, action, topic string) (view.AccessVerdict, error) {
	q := params("user", user, "client", clientID, "action", action, "topic", topic)
	return call[view.AccessVerdict](ctx, c, http.MethodGet, PathRules+"/test", q, nil)
}

// Tenants lists the tenants with their limits and usage.
func (c *Client) Tenants(ctx context.Context, o ListOptions) (List[view.Tenant], error) {
	return listOf[view.Tenant](ctx, c, PathTenants, o, nil)
}

// Tenant returns a tenant.
func (c *Client) Tenant(ctx context.Context, name string) (view.Tenant, error) {
	return get[view.Tenant](ctx, c, One(PathTenants, name))
}

// CreateTenant creates a tenant.
func (c *Client) CreateTenant(ctx context.Context, t view.NewTenant) (view.ChangedTenant, error) {
	return call[view.ChangedTenant](ctx, c, http.MethodPost, PathTenants, nil, t)
}

// ChangeTenant changes or suspends a tenant.
func (c *Client) ChangeTenant(ctx context.Context, name string, change view.TenantChange) (view.ChangedTenant, error) {
	return call[view.ChangedTenant](ctx, c, http.MethodPatch, One(PathTenants, name), nil, change)
}

// DeleteTenant removes a tenant and all its data.
func (c *Client) DeleteTenant(ctx context.Context, name string) (view.ChangedTenant, error) {
	return call[view.ChangedTenant](ctx, c, http.MethodDelete, One(PathTenants, name), nil, nil)
}

// Bans lists the active bans.
func (c *Client) Bans(ctx context.Context, o ListOptions) (List[view.Ban], error) {
	return listOf[view.Ban](ctx, c, PathBans, o, nil)
}

// CreateBan creates a ban and disconnects the matching clients.
func (c *Client) CreateBan(ctx context.Context, b view.NewBan) (view.ChangedBan, error) {
	return call[view.ChangedBan](ctx, c, http.MethodPost, PathBans, nil, b)
}

// DeleteBan removes a ban by its subject, such as client:pump-7.
func (c *Client) DeleteBan(ctx context.Context, subject string) (view.ChangedBan, error) {
	return call[view.ChangedBan](ctx, c, http.MethodDelete, One(PathBans, subject), nil, nil)
}

// PathAuthorizerCache is the route that clears the cached answers of the HTTP authorizer.
const PathAuthorizerCache = "/api/v1/authorizer/cache"

// ClearAuthorizerCache clears the cached answers of the HTTP authorizer on all nodes. An empty user or clientID
// matches all clients of the tenant.
func (c *Client) ClearAuthorizerCache(ctx context.Context, user, clientID string) (view.ClearedAnswers, error) {
	return call[view.ClearedAnswers](ctx, c, http.MethodDelete, PathAuthorizerCache, params("user", user, "client", clientID), nil)
}
