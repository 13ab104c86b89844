package api

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// KeyStore finds API keys in this node's copy of them, and confirms that the copy is current.
type KeyStore interface {
	// APIKey finds a key by its id, with the SHA-256 of its secret.
	APIKey(id string) (k view.APIKey, hash []byte, ok bool)
	// APIKeysInUse says that there is a key, or that this node cannot rule it out.
	APIKeysInUse() bool
	// ConfirmAPIKeys returns nil once the store has applied every completed revocation.
	ConfirmAPIKeys(ctx context.Context) error
}

// KeyAdmin makes API keys and takes them back.
type KeyAdmin interface {
	// APIKeys are all keys, without their secrets, in the order of their names.
	APIKeys() []view.APIKey
	// CreateAPIKey returns when the key is committed. The answer has its secret.
	CreateAPIKey(ctx context.Context, want view.NewAPIKey, by string) (view.APIKey, error)
	// DropAPIKey returns when the key is gone from the cluster; nodes that cannot be reached learn of it
	// later. It refuses if nobody could make keys any more.
	DropAPIKey(ctx context.Context, id string) error
	// PendingAPIKeyNodes returns the nodes whose keys may be outdated.
	PendingAPIKeyNodes(ctx context.Context) []string
}

// Auditor keeps what callers changed.
type Auditor interface {
	// RecordAudit gives an entry an ID and keeps it, without waiting for its replication.
	RecordAudit(e view.AuditEntry)
	// CommitAudit waits, for a bounded time, until an entry is replicated, and returns its ID. An entry that
	// has an ID replaces the one with that ID whose result is unknown.
	CommitAudit(ctx context.Context, e view.AuditEntry) string
	// RequireAudit is CommitAudit, but also returns an error if too few nodes store the entry.
	RequireAudit(ctx context.Context, e view.AuditEntry) (string, error)
	// AuditLog lists the entries that q.Audit selects, newest first.
	AuditLog(ctx context.Context, q view.Query) (view.Page[view.AuditEntry], error)
}

// UserAdmin keeps the users of MQTT. A change returns when all nodes that are up decide by it, or after a
// second with the names of the others.
type UserAdmin interface {
	Users(ctx context.Context, q view.Query) (view.Page[view.User], error)
	User(ctx context.Context, name string, stale bool) (view.User, error)
	AddUser(ctx context.Context, want view.NewUser) (view.ChangedUser, error)
	ChangeUser(ctx context.Context, name string, c view.UserChange) (view.ChangedUser, error)
	RemoveUser(ctx context.Context, name string) (view.ChangedUser, error)
	ImportUsers(ctx context.Context, in view.UserImport) (view.ImportedUsers, error)
	ExportCredentials(ctx context.Context, q view.Query) (view.Page[view.UserCredentials], error)
}

// DeviceAdmin manages the pre-shared keys and the predefined MQTT-SN topics of the tenant in ctx.
type DeviceAdmin interface {
	// ExportPSKs returns the keys in plain text.
	ExportPSKs(ctx context.Context, q view.Query) (view.Page[view.UserPSK], error)
	ImportPSKs(ctx context.Context, in view.PSKImport) (view.ImportedUsers, error)
	PredefinedTopics(ctx context.Context, stale bool) ([]view.PredefinedTopic, error)
	SetPredefinedTopic(ctx context.Context, t view.PredefinedTopic) (view.ChangedTopic, error)
	RemovePredefinedTopic(ctx context.Context, id int) (view.ChangedTopic, error)
}

// RuleAdmin keeps the access rules. Its changes return as those of a UserAdmin do. match, unless it is nil,
// must accept the revision of the list that is changed.
type RuleAdmin interface {
	RuleJudge
	Rules(ctx context.Context, stale bool) (view.RuleList, error)
	AddRule(ctx context.Context, want view.NewRule, match func(uint64) bool) (view.ChangedRules, error)
	RemoveRule(ctx context.Context, id uint64, match func(uint64) bool) (view.ChangedRules, error)
	ReplaceRules(ctx context.Context, want view.RuleList, match func(uint64) bool) (view.ChangedRules, error)
	SetRuleOptions(ctx context.Context, o view.RuleOptions, match func(uint64) bool) (view.ChangedRules, error)
	Rollout(ctx context.Context) (view.Rollout, error)
	ClearAuthorizer(ctx context.Context, user, client string) (view.ClearedAnswers, error)
}

// RuleJudge says what the access rules decide.
type RuleJudge interface {
	Judge(ctx context.Context, q view.AccessQuestion, stale bool) (view.AccessVerdict, error)
	// Covering names the first rules that hold a topic for some client.
	Covering(ctx context.Context, topic string) []string
	// Restricts is false while there is nothing that could deny.
	Restricts() bool
}

// TenantAdmin keeps tenants and bans. Its changes return as those of a UserAdmin do.
type TenantAdmin interface {
	// FindTenant needs no majority for a tenant that the node knows.
	FindTenant(ctx context.Context, name string) (view.Tenant, error)
	Tenants(ctx context.Context, q view.Query) (view.Page[view.Tenant], error)
	AddTenant(ctx context.Context, want view.NewTenant) (view.ChangedTenant, error)
	ChangeTenant(ctx context.Context, name string, c view.TenantChange) (view.ChangedTenant, error)
	RemoveTenant(ctx context.Context, name string) (view.ChangedTenant, error)
	Bans(ctx context.Context, stale bool) ([]view.Ban, error)
	AddBan(ctx context.Context, want view.NewBan) (view.ChangedBan, error)
	RemoveBan(ctx context.Context, subject string) (view.ChangedBan, error)
}
