package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

type newKeyInput struct{ Body view.NewAPIKey }

func (s *Server) keyRoutes(a huma.API) {
	answer(s, a, operation("list-api-keys", "/apikeys", "List API keys, without their secrets", 422),
		func(ctx context.Context, in *ListParams) (view.List[view.APIKey], error) {
			if err := s.synced(ctx, in.Consistency); err != nil {
				return view.List[view.APIKey]{}, err
			}
			return slicePage("apikeys", s.apiKeys(ctx), &in.PageParams)
		})
	answer(s, a, operation("get-api-key", "/apikeys/{id}", "Get an API key by ID or name", 404),
		func(ctx context.Context, in *oneInput) (view.APIKey, error) {
			if err := s.synced(ctx, in.Consistency); err != nil {
				return view.APIKey{}, err
			}
			return s.apiKey(ctx, in.ID)
		})
	create := operation("create-api-key", "/apikeys", "Create an API key. The secret is shown only once. The "+
		"first key must be an admin key, and it disables anonymous access", 409, 422, 429)
	create.Method = http.MethodPost
	answer(s, a, create, func(ctx context.Context, in *newKeyInput) (view.APIKey, error) {
		about(ctx, in.Body.Name)
		s.making.Lock() // or requests that come together would all find room for one more key
		defer s.making.Unlock()
		if err := s.scopeKey(ctx, &in.Body); err != nil {
			return view.APIKey{}, err
		}
		k, err := s.opt.Node.CreateAPIKey(ctx, in.Body, callerOf(ctx).Actor)
		k.Scopes = shownScopes(k.Scopes)
		return k, err
	})
	answer(s, a, deletion("delete-api-key", "/apikeys/{id}", "Revoke an API key by ID or name", 404, 409),
		func(ctx context.Context, in *byID) (view.RevokedAPIKey, error) {
			// A key that this node has not heard of yet may be meant: the leader knows.
			id := in.ID
			if k, err := s.apiKey(ctx, in.ID); err == nil {
				id = k.ID
			} else if view.NamesTenant(ctx) {
				return view.RevokedAPIKey{}, err
			}
			if err := s.keepsOne(ctx, id); err != nil {
				return view.RevokedAPIKey{}, err
			}
			return s.revokeKey(ctx, id)
		})
}

// apiKeys are the keys with what this node knows of their use. A request for a tenant gets only its keys.
func (s *Server) apiKeys(ctx context.Context) []view.APIKey {
	keys := slices.DeleteFunc(filled(s.opt.Node.APIKeys()), func(k view.APIKey) bool {
		return view.NamesTenant(ctx) && command.TenantOfScopes(k.Scopes) != view.TenantOf(ctx)
	})
	for i := range keys {
		keys[i].Scopes, keys[i].LastUsedAt = shownScopes(keys[i].Scopes), s.gate.lastUsed(keys[i].ID)
	}
	return keys
}

// apiKey finds a key by its id or its name.
func (s *Server) apiKey(ctx context.Context, id string) (view.APIKey, error) {
	keys := s.apiKeys(ctx)
	for _, k := range keys {
		if k.ID == id {
			return k, nil
		}
	}
	for _, k := range keys {
		if k.Name == id || k.Name == keyName(view.TenantOf(ctx), id) {
			return k, nil
		}
	}
	return view.APIKey{}, fmt.Errorf("API key %q: %w", id, view.ErrNotFound)
}

// keepsOne refuses to take the last key back where nobody could come in without
// one. On loopback without admin.auth the API is open again after it.
func (s *Server) keepsOne(ctx context.Context, id string) error {
	access := &s.opt.Access
	if access.withoutKeys() || s.gate.bootstrap() != nil || !access.APIKeys && loopbackOf(ctx) {
		return nil
	}
	if keys := s.opt.Node.APIKeys(); len(keys) != 1 || keys[0].ID != id {
		return nil
	}
	return fmt.Errorf("this is the last key, and the API would be inaccessible without it: create another "+
		"key first, or set admin.bootstrap_key_file on the nodes: %w", view.ErrConflict)
}

// maxTenantKeys keeps one tenant from using up the keys of the cluster. Those above sharedKeys are kept for the
// operators.
const maxTenantKeys, sharedKeys = 20, 900

// scopeKey checks the scopes of a new key, and replaces them with those to store.
func (s *Server) scopeKey(ctx context.Context, k *view.NewAPIKey) error {
	publishOnly := slices.Contains(k.Scopes, view.ScopePublish)
	k.Scopes = slices.DeleteFunc(k.Scopes, func(scope string) bool { return scope == view.ScopePublish })
	switch {
	case len(k.Scopes) > 1, publishOnly && slices.Contains(k.Scopes, view.ScopeMetrics):
		return view.Refuse(view.CodeInvalid, "only the scopes publish and tenant:NAME can be combined")
	case publishOnly && k.Role != RoleOperator.String():
		return view.Refuse(view.CodeInvalid, "a key with the scope publish needs the role operator")
	}
	err := s.scopeToTenant(ctx, k)
	if publishOnly {
		k.Scopes = append(k.Scopes, view.ScopePublish)
	}
	return err
}

// scopeToTenant checks a key with at most one scope. A key that is created within a tenant belongs to it. The
// stored scope has the tenant's ID, so the key does not work for a later tenant with the same name.
func (s *Server) scopeToTenant(ctx context.Context, k *view.NewAPIKey) error {
	tenant, name := view.TenantOf(ctx), command.TenantOfScopes(k.Scopes)
	switch {
	case tenant != "" && len(k.Scopes) > 0 && name != command.TenantName(tenant):
		return newProblem(http.StatusForbidden, view.CodeForbidden, "a key that is created in a tenant must "+
			"have that tenant's scope")
	case tenant != "":
	case name == command.DefaultTenant, name == "" && view.NamesTenant(ctx):
		return view.Refuse(view.CodeInvalid, "the default tenant cannot have tenant keys: use a key without a scope")
	case name != "":
		t, err := s.opt.Tenants.FindTenant(ctx, name)
		if err != nil {
			return err
		}
		tenant = t.ID
	case len(k.Scopes) == 0 || k.Scopes[0] == view.ScopeMetrics:
		return nil
	default:
		return view.Refuse(view.CodeInvalid, "unknown scope %.40q: use metrics, publish or tenant:NAME", k.Scopes[0])
	}
	if len(s.apiKeys(view.WithTenant(ctx, tenant))) >= maxTenantKeys {
		return view.Refuse(view.CodeLimitExceeded, "a tenant can have at most %d keys", maxTenantKeys)
	}
	if len(s.opt.Node.APIKeys()) >= sharedKeys {
		return view.Refuse(view.CodeLimitExceeded, "the cluster has reached its limit of tenant keys")
	}
	k.Name, k.Scopes = keyName(tenant, k.Name), []string{command.ScopeTenant + tenant}
	return nil
}

// keyName lets several tenants give their keys the same name.
func keyName(tenant, name string) string { return command.TenantName(tenant) + ":" + name }

// shownScopes returns stored scopes with the name of a tenant in place of its ID.
func shownScopes(scopes []string) []string {
	shown := make([]string, len(scopes))
	for i, scope := range scopes {
		if id, ok := strings.CutPrefix(scope, command.ScopeTenant); ok {
			scope = command.ScopeTenant + command.TenantName(id)
		}
		shown[i] = scope
	}
	return shown
}
