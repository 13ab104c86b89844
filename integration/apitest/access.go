package apitest

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PSK is the pre-shared key of the user pump.
const PSK = "c0ffeec0ffeec0ffeec0ffeec0ffee00"

// APIKey implements api.KeyStore.
func (f *Node) APIKey(id string) (view.APIKey, []byte, bool) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	for _, k := range f.Keys {
		if k.ID == id {
			return k, f.hashes[id], true
		}
	}
	return view.APIKey{}, nil, false
}

// APIKeysInUse implements api.KeyStore.
func (f *Node) APIKeysInUse() bool {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return f.MayHaveKeys || len(f.Keys) > 0
}

// ConfirmAPIKeys implements api.KeyStore.
func (f *Node) ConfirmAPIKeys(ctx context.Context) error {
	return f.Synced(ctx)
}

// APIKeys implements api.KeyAdmin.
func (f *Node) APIKeys() []view.APIKey {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return slices.Clone(f.Keys)
}

// CreateAPIKey implements api.KeyAdmin.
func (f *Node) CreateAPIKey(_ context.Context, want view.NewAPIKey, by string) (view.APIKey, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	k := view.APIKey{
		ID: fmt.Sprintf("%012x", len(f.Keys)+1), Name: want.Name, Role: want.Role, Scopes: want.Scopes, CreatedBy: by,
		CreatedAt: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC),
	}
	if want.TTLSeconds > 0 {
		at := k.CreatedAt.Add(time.Duration(want.TTLSeconds) * time.Second)
		k.ExpiresAt = &at
	}
	for _, have := range f.Keys {
		if have.Name == k.Name {
			return view.APIKey{}, fmt.Errorf("the name is taken: %w", view.ErrConflict)
		}
	}
	secret := "flk_" + k.ID + "_" + "0123456789012345678901234567890123456789012"
	sum := view.KeyHash(secret, want.Scopes)
	if f.hashes == nil {
		f.hashes = map[string][]byte{}
	}
	f.Keys, f.hashes[k.ID] = append(f.Keys, k), sum[:]
	k.Key = secret
	return k, nil
}

// DropAPIKey implements api.KeyAdmin.
func (f *Node) DropAPIKey(_ context.Context, id string) error {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	n := len(f.Keys)
	f.Keys = slices.DeleteFunc(f.Keys, func(k view.APIKey) bool { return k.ID == id })
	if len(f.Keys) == n {
		return fmt.Errorf("API key %q: %w", id, view.ErrNotFound)
	}
	return nil
}

// PendingAPIKeyNodes implements api.KeyAdmin.
func (*Node) PendingAPIKeyNodes(context.Context) []string {
	return []string{}
}

// RecordAudit implements api.Auditor.
func (f *Node) RecordAudit(e view.AuditEntry) {
	e.ID = ""
	f.CommitAudit(context.Background(), e)
}

// CommitAudit appends an entry, or replaces the one with its ID.
func (f *Node) CommitAudit(_ context.Context, e view.AuditEntry) string {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if i := slices.IndexFunc(f.Audited, func(old view.AuditEntry) bool { return old.ID == e.ID }); i >= 0 {
		f.Audited[i] = e
		return e.ID
	}
	e.ID = fmt.Sprintf("%04d", len(f.Audited)+1)
	f.Audited = append(f.Audited, e)
	return e.ID
}

// RequireAudit implements api.Auditor.
func (f *Node) RequireAudit(ctx context.Context, e view.AuditEntry) (string, error) {
	return f.CommitAudit(ctx, e), nil
}

// AuditLog implements api.Auditor.
func (f *Node) AuditLog(_ context.Context, q view.Query) (view.Page[view.AuditEntry], error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	page := view.Page[view.AuditEntry]{Count: -1}
	for _, e := range slices.Backward(f.Audited) {
		if q.After != "" && e.ID >= q.After {
			continue
		}
		if len(page.Items) == q.Limit {
			page.Next = page.Items[q.Limit-1].ID
			break
		}
		page.Items = append(page.Items, e)
	}
	return page, nil
}

// Users implements api.UserAdmin.
func (*Node) Users(context.Context, view.Query) (p view.Page[view.User], _ error) { return }

// User implements api.UserAdmin.
func (*Node) User(context.Context, string, bool) (u view.User, _ error) { return }

// AddUser implements api.UserAdmin.
func (*Node) AddUser(context.Context, view.NewUser) (u view.ChangedUser, _ error) { return }

// ChangeUser implements api.UserAdmin.
func (*Node) ChangeUser(context.Context, string, view.UserChange) (u view.ChangedUser, _ error) {
	return
}

// RemoveUser implements api.UserAdmin.
func (*Node) RemoveUser(context.Context, string) (u view.ChangedUser, _ error) { return }

// ImportUsers implements api.UserAdmin.
func (*Node) ImportUsers(context.Context, view.UserImport) (u view.ImportedUsers, _ error) {
	return
}

// ExportCredentials implements api.UserAdmin.
func (*Node) ExportCredentials(context.Context, view.Query) (view.Page[view.UserCredentials], error) {
	return view.Page[view.UserCredentials]{Items: []view.UserCredentials{{Name: "pump", PSK: PSK}}}, nil
}

// ExportPSKs implements api.DeviceAdmin.
func (*Node) ExportPSKs(context.Context, view.Query) (view.Page[view.UserPSK], error) {
	return view.Page[view.UserPSK]{Items: []view.UserPSK{{Name: "pump", PSK: PSK}}}, nil
}

// ImportPSKs implements api.DeviceAdmin.
func (*Node) ImportPSKs(context.Context, view.PSKImport) (u view.ImportedUsers, _ error) {
	return
}

// PredefinedTopics implements api.DeviceAdmin.
func (*Node) PredefinedTopics(context.Context, bool) (t []view.PredefinedTopic, _ error) {
	return
}

// SetPredefinedTopic implements api.DeviceAdmin.
func (*Node) SetPredefinedTopic(context.Context, view.PredefinedTopic) (c view.ChangedTopic, _ error) {
	return
}

// RemovePredefinedTopic implements api.DeviceAdmin.
func (*Node) RemovePredefinedTopic(context.Context, int) (c view.ChangedTopic, _ error) { return }

// Rules are at revision 7.
func (*Node) Rules(context.Context, bool) (view.RuleList, error) {
	return view.RuleList{Revision: 7}, nil
}

// AddRule implements api.RuleAdmin.
func (f *Node) AddRule(ctx context.Context, _ view.NewRule, m func(uint64) bool) (view.ChangedRules, error) {
	return f.RemoveRule(ctx, 0, m)
}

// RemoveRule implements api.RuleAdmin.
func (*Node) RemoveRule(_ context.Context, _ uint64, match func(uint64) bool) (r view.ChangedRules, err error) {
	if match != nil && !match(7) {
		err = view.Refuse(view.CodeVersionMismatch, "another revision")
	}
	return r, err
}

// ReplaceRules implements api.RuleAdmin.
func (f *Node) ReplaceRules(ctx context.Context, _ view.RuleList, m func(uint64) bool) (view.ChangedRules, error) {
	return f.RemoveRule(ctx, 0, m)
}

// SetRuleOptions implements api.RuleAdmin.
func (f *Node) SetRuleOptions(ctx context.Context, _ view.RuleOptions, m func(uint64) bool) (view.ChangedRules, error) {
	return f.RemoveRule(ctx, 0, m)
}

// Rollout implements api.RuleAdmin.
func (*Node) Rollout(context.Context) (r view.Rollout, _ error) { return }

// ClearAuthorizer implements api.RuleAdmin.
func (*Node) ClearAuthorizer(context.Context, string, string) (view.ClearedAnswers, error) {
	return view.ClearedAnswers{Nodes: []string{}}, nil
}

// Judge implements api.RuleJudge.
func (*Node) Judge(context.Context, view.AccessQuestion, bool) (v view.AccessVerdict, _ error) {
	return
}

// Covering implements api.RuleJudge.
func (*Node) Covering(context.Context, string) []string { return nil }

// Restricts implements api.RuleJudge.
func (*Node) Restricts() bool { return false }

// FindTenant knows every tenant.
func (*Node) FindTenant(_ context.Context, name string) (view.Tenant, error) {
	return view.Tenant{Name: name, ID: name + ".1"}, nil
}

// Tenants implements api.TenantAdmin.
func (*Node) Tenants(context.Context, view.Query) (view.Page[view.Tenant], error) {
	return view.Page[view.Tenant]{Items: []view.Tenant{{Name: "acme", ID: "acme.1"}}}, nil
}

// AddTenant implements api.TenantAdmin.
func (*Node) AddTenant(context.Context, view.NewTenant) (c view.ChangedTenant, _ error) { return }

// ChangeTenant implements api.TenantAdmin.
func (*Node) ChangeTenant(context.Context, string, view.TenantChange) (c view.ChangedTenant, _ error) {
	return
}

// RemoveTenant implements api.TenantAdmin.
func (*Node) RemoveTenant(context.Context, string) (c view.ChangedTenant, _ error) { return }

// Bans implements api.TenantAdmin.
func (*Node) Bans(context.Context, bool) (b []view.Ban, _ error) { return }

// AddBan implements api.TenantAdmin.
func (*Node) AddBan(context.Context, view.NewBan) (c view.ChangedBan, _ error) { return }

// RemoveBan implements api.TenantAdmin.
func (*Node) RemoveBan(context.Context, string) (c view.ChangedBan, _ error) { return }

// Key makes a key at a fake, and returns its secret.
func (f *Node) Key(t testing.TB, name, role string, scopes ...string) string {
	t.Helper()
	k, err := f.CreateAPIKey(t.Context(), view.NewAPIKey{Name: name, Role: role, Scopes: scopes}, "test")
	if err != nil {
		t.Fatal(err)
	}
	return k.Key
}
