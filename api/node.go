package api

import (
	"context"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Node is what the API asks of a node; *cluster.Node is one. It is made of small interfaces by subject. An
// error that is neither a *view.Refusal nor one of the errors of package view is a 500 whose text is logged,
// not shown.
type Node interface {
	Describer
	Prober
	Lister
	Operator
	Membership
	Configurer
	Explainer
	Backuper
	KeyStore
	KeyAdmin
	Auditor
	Consistent
}

// Describer describes the cluster.
type Describer interface {
	// Status describes the cluster as this node sees it. It asks whom it can reach until ctx ends and answers
	// without a majority, too.
	Status(ctx context.Context) view.Status
	// Alarms are what operators should mend, of all nodes that answer.
	Alarms(ctx context.Context) []view.Alarm
	// OpenEvents begins a stream. It ends with ErrLimitExceeded if the node serves enough of them.
	OpenEvents(ctx context.Context, q view.EventQuery) (view.EventStream, error)
}

// Prober answers the probes: a probe holds if all of its checks are OK. None of them may wait for another
// node or for a disk: they report what is known.
type Prober interface {
	LiveChecks() []view.Check    // the process makes progress
	StartupChecks() []view.Check // state restored, identity accepted, member of a cluster
	ReadyChecks() []view.Check   // may be sent clients
	NodeChecks() []view.Check    // nothing that an operator should mend; asked by name, below /readyz
}

// Lister lists what clients have, and finds one thing by its id; then false means that there is none.
type Lister interface {
	// ClientList has the connected clients in the order of node, then client id.
	ClientList(ctx context.Context, q view.Query) (view.Page[view.ClientInfo], error)
	ClientOf(ctx context.Context, id string) (view.ClientInfo, bool, error)
	// Sessions come in the order of shard, then client id. Details are filled for a single one.
	Sessions(ctx context.Context, q view.Query) (view.Page[view.Session], error)
	Session(ctx context.Context, id string, stale bool) (view.Session, bool, error)
	// SessionInbox has up to limit messages that wait for a session, the oldest first.
	SessionInbox(ctx context.Context, id string, limit int, stale bool) ([]view.InboxMessage, bool, error)
	// Subscriptions come in the order of shard, then client id, then filter.
	Subscriptions(ctx context.Context, q view.Query) (view.Page[view.Subscription], error)
	// Shares come in the order of shard, then filter.
	Shares(ctx context.Context, q view.Query) (view.Page[view.Share], error)
	// RetainedList has the retained messages in the order of shard, then topic.
	RetainedList(ctx context.Context, q view.Query) (view.Page[view.Retained], error)
	RetainedMessage(ctx context.Context, topic string, stale bool) (view.RetainedMessage, bool, error)
}

// Operator does what operators do to clients, sessions and messages.
type Operator interface {
	// BeginPublish publishes like a client does. It returns when the message has its place; wait returns when
	// it is committed as for a PUBACK.
	BeginPublish(ctx context.Context, m *view.Message) (wait func() (view.Published, error))
	// DeleteRetained deletes the retained messages that match a filter, or with dryRun only says which.
	DeleteRetained(ctx context.Context, filter string, dryRun, partial bool) (view.Deleted, error)
	// KickClient closes the connection of a client, wherever it is, with a reason code of DISCONNECT. false:
	// there is none.
	KickClient(ctx context.Context, id string, reasonCode byte) (node string, ok bool, err error)
	// KickClients disconnects many clients, as an operation.
	KickClients(ctx context.Context, req view.KickClients, dryRun bool) (view.Operation, error)
	// EndSession ends a session for good. false: there is none.
	EndSession(ctx context.Context, id string) (bool, error)
	// EndShare drops the queue of a share that has no members.
	EndShare(ctx context.Context, name, filter string) error
}

// Membership changes who is in the cluster, and who leads.
type Membership interface {
	// DrainNode disconnects rate clients a second; 0 is what the node was started with.
	DrainNode(ctx context.Context, id string, rate int, dryRun bool) (view.Operation, error)
	UndrainNode(ctx context.Context, id string) error
	// RemoveNode takes a node out for good; with names the one that takes over, "" for any.
	RemoveNode(ctx context.Context, id, with string, dryRun bool) (view.Operation, error)
	SafeToStop(ctx context.Context, id string) (view.SafeToStop, error)
	Rebalance(ctx context.Context, dryRun bool) (view.Operation, error)
	TransferLeader(ctx context.Context, group uint32, to string) error
	// OperationList has all operations that are known, newest first.
	OperationList(ctx context.Context) []view.Operation
	CancelOperation(ctx context.Context, id string) (view.Operation, error)
	Tokens() []view.JoinToken
	CreateToken(ctx context.Context, uses uint32, ttl time.Duration) (view.JoinToken, error)
	RevokeToken(ctx context.Context, id string) error
}

// Configurer turns the knobs that operators have while a cluster runs.
type Configurer interface {
	// ClusterSettings are the settings that this node knows. ChangeSettings changes some, and returns those
	// that are other than before.
	ClusterSettings() []view.Setting
	ChangeSettings(ctx context.Context, values map[string]string, dryRun bool) ([]view.Setting, error)
	// LoggerList has the loggers of a node, "" for all that answer. SetLogger changes one.
	LoggerList(ctx context.Context, node string) ([]view.Logger, error)
	SetLogger(ctx context.Context, node, name, level string) ([]view.Logger, error)
	ListenerList(ctx context.Context) ([]view.Listener, error)
	// PauseListener lets a client port of a node accept nobody, or accept again. Who is connected stays.
	PauseListener(ctx context.Context, node, name string, pause bool) (view.Listener, error)
}

// Explainer says why something is as it is.
type Explainer interface {
	// ExplainTopic says where a publish goes, ExplainClient how it is with a client id.
	ExplainTopic(ctx context.Context, topic string) (view.TopicExplanation, error)
	ExplainClient(ctx context.Context, id string) (view.ClientExplanation, error)
	// Verify compares the replicas of groups at one index each, and says what it found. A difference is no
	// error.
	Verify(ctx context.Context, r view.VerifyRequest) (view.Verification, error)
	// DebugNode is one node's part of a debug bundle, wherever that node is. It has no payloads and no
	// secrets.
	DebugNode(ctx context.Context, node string) (view.DebugNode, error)
}

// Backuper takes the state of the cluster out and brings it back.
type Backuper interface {
	// Backup writes a backup. begun is called once, before the first byte, when it is sure to begin. An error
	// after that means that what was written is no backup.
	Backup(ctx context.Context, w io.Writer, begun func(view.BackupInfo) error) error
	// Restore takes a backup in and begins to restore it. size is -1 if it is not known.
	Restore(ctx context.Context, r io.Reader, size int64) (view.Operation, error)
}

// KeyStore finds API keys in what this node knows, without asking anybody.
type KeyStore interface {
	// APIKey finds a key by its id, with the SHA-256 of its secret.
	APIKey(id string) (k view.APIKey, hash []byte, ok bool)
	// APIKeysInUse says that there is a key, or that this node cannot rule it out.
	APIKeysInUse() bool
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
}

// Auditor keeps what callers changed.
type Auditor interface {
	// RecordAudit keeps an entry; it does not block. It gives it an id.
	RecordAudit(e view.AuditEntry)
	// AuditLog lists the entries that q.Audit selects, newest first.
	AuditLog(ctx context.Context, q view.Query) (view.Page[view.AuditEntry], error)
}

// Consistent says how new the answers of this node are.
type Consistent interface {
	// Synced returns once this node knows all that was committed in the control group before the call.
	// ErrNoLeader if there is no majority.
	Synced(ctx context.Context) error
	// Staleness is how long ago this node last heard of the control group's leader; negative if it never did.
	Staleness() time.Duration
	// Positions are the indexes that the replicas of this node have applied, by group.
	Positions() map[uint32]uint64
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
