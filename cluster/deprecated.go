package cluster

import (
	"context"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/event"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/cluster/report"
	"github.com/flotilla-mqtt/flotilla/cluster/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/sys"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// This file keeps the names of the first release. docs/go.md lists those that could not be kept.
// Node has three more such methods from admin/deprecated.go.

// Records that the methods of a Node take and return.
//
// Deprecated: Use the types of package [view].
type (
	Alarm              = view.Alarm
	AuditEntry         = view.AuditEntry
	Check              = view.Check
	ClientExplanation  = view.ClientExplanation
	ClientStatus       = view.ClientInfo
	DebugFile          = view.DebugFile
	Event              = view.Event
	EventQuery         = view.EventQuery
	ExplainedFilter    = view.ExplainedFilter
	ExplainedRetained  = view.ExplainedRetained
	ExplainedShard     = view.ExplainedShard
	ExplainedShare     = view.ExplainedShare
	GroupStatus        = view.Group
	GuardError         = view.Refusal
	ListOptions        = view.Query
	ListenerStatus     = view.Listener
	LoggerStatus       = view.Logger
	NodeStatus         = view.Node
	OperationStatus    = view.Operation
	RetainedStatus     = view.Retained
	SessionStatus      = view.Session
	SettingStatus      = view.Setting
	ShareMemberStatus  = view.ShareMember
	Status             = view.Status
	SubscriptionStatus = view.Subscription
	TokenStatus        = view.JoinToken
	TopicExplanation   = view.TopicExplanation
	Verification       = view.Verification
	VerifyGroup        = view.VerifyGroup
	VerifyOptions      = view.VerifyRequest
	VerifyReplica      = view.VerifyReplica
	WillStatus         = view.Will
)

// Reports on the data directory of a stopped node, and its recovery.
//
// Deprecated: Use `flotilla inspect` and `flotilla cluster recover`, or package [offline].
type (
	BatchReport    = offline.BatchReport
	CommandReport  = offline.CommandReport
	EntryReport    = offline.EntryReport
	Inspection     = offline.Inspection
	MemberReport   = offline.MemberReport
	RecoverGroup   = offline.RecoverGroup
	RecoverNode    = offline.RecoverNode
	RecoverOptions = offline.RecoverOptions
	RecoverPlan    = offline.RecoverPlan
	RecoverReplica = offline.RecoverReplica
	RecoverSettled = offline.RecoverSettled
	Recovery       = offline.Recovery
	ReplicaReport  = offline.ReplicaReport
	SnapshotReport = offline.SnapshotReport
)

// BackupHeader is the header of a backup file.
//
// Deprecated: Node.Backup reports a [view.BackupInfo].
type BackupHeader = raftfsm.BackupHeader

// EventStream is the implementation of the stream that Node.OpenEvents returns.
//
// Deprecated: Use [view.EventStream].
type EventStream = event.Stream

// InboxStatus is an inbox message as InspectSession returns it.
//
// Deprecated: Node.SessionInbox returns [view.InboxMessage].
type InboxStatus = report.Message

// ListCounts holds the approximate lengths of the lists of a cluster.
//
// Deprecated: Use the Count of a [view.Page].
type ListCounts = sys.ListCounts

// Codes of a GuardError.
//
// Deprecated: Use the Code constants of package [view].
const (
	GuardBusy      = view.CodeOperationInProgress
	GuardConflict  = view.CodeConflict
	GuardForbidden = view.CodeForbidden
	GuardInvalid   = view.CodeInvalid
	GuardLimit     = view.CodeLimitExceeded
	GuardNotFound  = view.CodeNotFound
	GuardQuorum    = view.CodeQuorumAtRisk
	GuardStorage   = view.CodeStorageFull
)

// When the change of a setting takes effect.
//
// Deprecated: Use the constants of package [setting].
const (
	ChangesConnections = setting.ChangesConnections
	ChangesLive        = setting.ChangesLive
	ChangesNever       = setting.ChangesNever
)

// States of a VerifyReplica.
//
// Deprecated: Compare the State of a [view.VerifyReplica] with these strings, which are part of the admin
// API.
const (
	ReplicaBehind      = "behind"
	ReplicaDamaged     = "damaged"
	ReplicaDiffers     = "differs"
	ReplicaEqual       = "equal"
	ReplicaUnreachable = "unreachable"
)

// EventLost is the type of the event that reports a gap in a stream.
//
// Deprecated: Use [view.EventLost].
const EventLost = view.EventLost

// RecoverMaxSessions is the most session ids that a RecoverGroup lists.
//
// Deprecated: Use [offline.RecoverMaxSessions].
const RecoverMaxSessions = offline.RecoverMaxSessions

// Errors of a Node and of PlanRecover.
//
// Deprecated: Use the errors of packages [view], [local] and [offline].
var (
	ErrBackupBusy      = local.ErrBackupBusy
	ErrLaneReset       = local.ErrLaneReset
	ErrLeaseLost       = local.ErrLeaseLost
	ErrStopped         = local.ErrStopped
	ErrTooMany         = local.ErrTooMany
	ErrUnreachable     = local.ErrUnreachable
	ErrRecoverNeedless = offline.ErrRecoverNeedless
)

// KickRequest selects clients to disconnect.
//
// Deprecated: Node.KickClients takes a [view.KickClients].
type KickRequest struct {
	Filter map[string]string
	Rate   float64
	Reason byte
	DryRun bool
}

// NewMessage is a message for [Node.PublishMessage]. Props are encoded as in a PUBLISH packet.
//
// Deprecated: Use [view.Message].
type NewMessage struct {
	Topic   string
	Payload []byte
	QoS     byte
	Retain  bool
	Props   []byte
	ExpiryS *uint32
}

// ShareStatus is a shared subscription as InspectShare returns it.
//
// Deprecated: Use [view.Share].
type ShareStatus struct {
	Name    string             `json:"name"`
	Filter  string             `json:"filter"`
	Tenant  string             `json:"tenant,omitempty"` // always the default tenant, ""
	Shard   uint32             `json:"shard"`
	Queue   uint64             `json:"queue"`
	Bytes   uint64             `json:"queue_bytes"`
	Pending uint64             `json:"assigned"`
	Members []view.ShareMember `json:"members"`
}

// CheckSetting validates the value of a cluster setting.
//
// Deprecated: Use [setting.Check].
func CheckSetting(name, value string) error { return setting.Check(name, value) }

// Inspect opens the data directory of a stopped node for reading.
//
// Deprecated: Use [offline.Inspect].
func Inspect(dir string, lg *zap.Logger) (*offline.Inspection, error) {
	return offline.Inspect(dir, lg)
}

// InspectSession returns a session of a loaded shard, its subscriptions and up to peek inbox messages.
//
// Deprecated: Use [offline.InspectSession].
func InspectSession(m *state.Shard, clientID string, peek int) (
	view.Session, []view.Subscription, []report.Message, bool, error,
) {
	return offline.InspectSession(m, clientID, peek)
}

// InspectShare returns a shared subscription of a loaded shard.
//
// Deprecated: Use [offline.InspectShare].
func InspectShare(m *state.Shard, filter string) (ShareStatus, bool) {
	s, ok := offline.InspectShare(m, filter)
	return ShareStatus{
		Name: s.Name, Filter: s.Filter, Shard: s.Shard, Queue: s.Queue, Bytes: s.QueueBytes, Pending: s.Assigned,
		Members: s.Members,
	}, ok
}

// InspectRetained returns a retained message of a loaded shard with its payload.
//
// Deprecated: Use [offline.InspectRetained].
func InspectRetained(m *state.Shard, topic string) (view.Retained, []byte, bool, error) {
	return offline.InspectRetained(m, topic)
}

// PlanRecover plans the recovery of a cluster that has lost its majority.
//
// Deprecated: Use [offline.PlanRecover].
func PlanRecover(ctx context.Context, opt offline.RecoverOptions) (*offline.Recovery, error) {
	return offline.PlanRecover(ctx, opt)
}

// PublishMessage publishes a message in the default tenant and waits for its commit. It returns the reason
// code that a PUBACK would carry. The caller validates the message.
//
// Deprecated: Use Node.BeginPublish, which validates it.
func (n *Node) PublishMessage(ctx context.Context, nm NewMessage) (reasonCode byte, err error) {
	if len(n.Groups.Lanes()) == 0 {
		return 0, ErrNoLeader
	}
	m := command.Message{
		Topic: []byte(nm.Topic), Payload: nm.Payload, Props: nm.Props, QoS: nm.QoS, Retain: nm.Retain,
		PublishedAt: n.Now(),
	}
	if nm.ExpiryS != nil {
		m.HasExpiry, m.Expiry = true, *nm.ExpiryS
	}
	done := make(chan session.Outcome, 1)
	n.Gateway.Publish(ctx, "", &m, func(o session.Outcome) { done <- o })
	select {
	case o := <-done:
		return byte(o.Code), o.Err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// Clients returns the clients of the default tenant that are connected to this node.
//
// Deprecated: Use Node.ClientList, which covers all nodes.
func (n *Node) Clients() []session.ClientInfo {
	const pageSize = 1000
	var all []session.ClientInfo
	for after := ""; ; after = all[len(all)-1].ClientID {
		page := n.server.Clients("", after, pageSize)
		if all = append(all, page...); len(page) < pageSize {
			return all
		}
	}
}

// ListCounts returns the approximate lengths of the lists of the cluster.
//
// Deprecated: Use the Count of a [view.Page].
func (n *Node) ListCounts() sys.ListCounts { return n.Sys.ListCounts() }

// DebugFiles returns one node's part of a diagnostic archive.
//
// Deprecated: Use Node.DebugNode.
func (n *Node) DebugFiles(ctx context.Context, node string) ([]view.DebugFile, error) {
	part, err := n.DebugNode(ctx, node)
	return part.Files, err
}

// Connect is the method of [session.Sessions].
//
// Deprecated: Use Node.Gateway.Connect.
func (n *Node) Connect(ctx context.Context, req session.ConnectRequest) (session.Attached, error) {
	return n.Gateway.Connect(ctx, req)
}

// Disconnect is the method of [session.Sessions].
//
// Deprecated: Use Node.Gateway.Disconnect.
func (n *Node) Disconnect(ref command.SessionRef, info session.DisconnectInfo) {
	n.Gateway.Disconnect(ref, info)
}

// Subscribe is the method of [session.Sessions].
//
// Deprecated: Use Node.Gateway.Subscribe.
func (n *Node) Subscribe(
	ctx context.Context, ref command.SessionRef, subs []command.Subscription,
) ([]session.Granted, error) {
	return n.Gateway.Subscribe(ctx, ref, subs)
}

// Unsubscribe is the method of [session.Sessions].
//
// Deprecated: Use Node.Gateway.Unsubscribe.
func (n *Node) Unsubscribe(ctx context.Context, ref command.SessionRef, filters []string) ([]byte, error) {
	return n.Gateway.Unsubscribe(ctx, ref, filters)
}

// Publish is the method of [session.Publisher].
//
// Deprecated: Use Node.Gateway.Publish.
func (n *Node) Publish(ctx context.Context, tenant string, m *command.Message, done func(session.Outcome)) {
	n.Gateway.Publish(ctx, tenant, m, done)
}

// Receive is the method of [session.Publisher].
//
// Deprecated: Use Node.Gateway.Receive.
func (n *Node) Receive(
	ctx context.Context, ref command.SessionRef, pid uint16, m *command.Message, done func(session.Outcome),
) {
	n.Gateway.Receive(ctx, ref, pid, m, done)
}

// Release is the method of [session.Publisher].
//
// Deprecated: Use Node.Gateway.Release.
func (n *Node) Release(ctx context.Context, ref command.SessionRef, pid uint16, done func(session.Outcome)) {
	n.Gateway.Release(ctx, ref, pid, done)
}

// Fetch is the method of [session.Inbox].
//
// Deprecated: Use Node.Gateway.Fetch.
func (n *Node) Fetch(
	ctx context.Context, ref command.SessionRef, cursor uint64, maxMsgs, maxBytes int,
) (session.Page, error) {
	return n.Gateway.Fetch(ctx, ref, cursor, maxMsgs, maxBytes)
}

// Ack is the method of [session.Inbox].
//
// Deprecated: Use Node.Gateway.Ack.
func (n *Node) Ack(ref command.SessionRef, a session.Ack, done func(error)) {
	n.Gateway.Ack(ref, a, done)
}

// Replay is the method of [session.Inbox].
//
// Deprecated: Use Node.Gateway.Replay.
func (n *Node) Replay(ctx context.Context, ref command.SessionRef, page session.ReplayPage) error {
	return n.Gateway.Replay(ctx, ref, page)
}

// Retained is the method of [session.Retained].
//
// Deprecated: Use Node.Gateway.Retained.
func (n *Node) Retained(ctx context.Context, q session.RetainedQuery) (session.RetainedPage, error) {
	return n.Gateway.Retained(ctx, q)
}

// Horizon is the method of [session.Retained].
//
// Deprecated: Use Node.Gateway.Horizon.
func (n *Node) Horizon(ctx context.Context, tenant string, filters []string) (session.Horizon, error) {
	return n.Gateway.Horizon(ctx, tenant, filters)
}
