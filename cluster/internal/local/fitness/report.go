package fitness

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
)

// Interval is the time between two reports of a node, and between two calls of Decide.
const Interval = 250 * time.Millisecond

// Level says what a node may not do. Each level includes the ones before it. A node votes at every level.
type Level uint8

const (
	// Fit means that the node may do everything.
	Fit Level = iota
	// FollowerOnly means that it leads no group and receives no new replica.
	FollowerOnly
	// NotReady means that it also fails its readiness check. Its clients stay connected.
	NotReady
	// OutOfService means that it also disconnects and refuses clients, and releases its node lease.
	OutOfService
)

// String returns the name of the level in the admin API.
func (l Level) String() string {
	return [...]string{"fit", "follower_only", "not_ready", "out_of_service"}[min(l, OutOfService)]
}

// Cause is a kind of fault. It is also the name of its alarm.
type Cause string

// The causes of a verdict.
const (
	LinkDown    Cause = alarm.LinkDown
	LinkSlow    Cause = alarm.LinkSlow
	DiskSlow    Cause = alarm.DiskSlow
	DiskStalled Cause = alarm.DiskStalled
	DiskShort   Cause = alarm.DiskShort
	DiskLow     Cause = alarm.DiskLow
	CPUStarved  Cause = alarm.CPUStarved
	ReplicaLag  Cause = alarm.ReplicaLag
)

// Verdict is the decision about one node. The zero value means that it is fit.
type Verdict struct {
	Level  Level
	Cause  Cause
	Detail string
}

// Latency is the newest sample of a delay, and the moving average of the samples.
type Latency struct{ Now, Mean time.Duration }

// Space grades the free space of a disk: 0 is ample, SpaceFull is below the minimum, and the values between
// them are short.
type Space uint8

// SpaceFull is the worst grade.
const SpaceFull Space = 4

// Stored grades the memory that a node's stored state takes.
type Stored uint8

const (
	// StoredFits means that nothing is refused for this node.
	StoredFits Stored = iota
	// StoredFull means that all nodes must refuse new persistent sessions and new retained topics.
	StoredFull
	// StoredOverfull means that they must also refuse new subscriptions, deduplication IDs and large wills.
	StoredOverfull
)

// Refusal describes publishes that fill a disk.
type Refusal struct {
	// An empty Filter stands for the tenant's new retained messages.
	Tenant, Filter string
	// Stream means that Filter is that of a stream or of the delayed messages, and not that of a queue.
	Stream bool
}

// Link is a slow or broken link from the reporting node.
type Link struct {
	Peer string
	// Delay is by how much a round trip exceeds the shortest recent one, or for how long the peer has not replied.
	Delay time.Duration
	// Loaded means that the link carries so much client traffic that its own queue may cause the delay.
	Loaded bool
	// Previous is the delay of the previous reply. A link that is always this late is slow, not down.
	Previous time.Duration
	// Newcomer is set until the peer has replied to this process. It names the reporting node if the peer was a
	// member when the process registered, and otherwise the peer.
	Newcomer string
}

// Lag is how far a voter is behind in the groups that the reporting node leads.
type Lag struct {
	Node  string
	Bytes int64
	// Age is that of the oldest entry that the voter lacks.
	Age time.Duration
	// Advancing means that each lagging replica has appended entries within the last StuckLeases node leases.
	Advancing bool
}

// Report is what a node tells the others about itself.
type Report struct {
	Node string
	// Start and Seq order the reports of a node.
	Start, Seq uint64
	// Verdict is the one that the node acts on.
	Verdict Verdict
	// Available means that the node has started and caught up, and is neither drained nor stopping.
	Available    bool
	LeadsControl bool
	// NoClients means that no client is connected.
	NoClients bool
	// CatchingUp means that the node's site could not be promoted in one of the shards that are placed on the node.
	CatchingUp bool
	Stored     Stored
	// Stopping is the incarnation of a process that has begun to stop, or 0. The report may outlast that process.
	Stopping uint64

	Fsync Latency
	Free  int64
	Space Space
	// Spared is how many grades of Space are not caused by queues, which therefore do not shrink for them.
	Spared Space
	// Refusals are the publishes that all nodes must refuse because they fill this disk.
	Refusals []Refusal
	// InReserve means that the disk is so full that the node pauses the replicas that no quorum needs.
	InReserve bool
	// Scheduling is by how much the node's timers are late, plus the wait in its run queue. Working means that it
	// gets a good part of a core.
	Scheduling Latency
	Working    bool
	// Pauses is how often the process has recently been frozen.
	Pauses uint64
	// LinkDelay is the mean delay of the node's median link.
	LinkDelay time.Duration
	Links     []Link
	Lags      []Lag
}

// Cluster is the input of Decide.
type Cluster struct {
	// Self is the deciding node.
	Self string
	// Reports has the recent reports by node, including that of Self. A node without one may be dead.
	Reports map[string]*Report
	// Groups has the voters of each Raft group.
	Groups [][]string
	// Gateways are the nodes that accept clients unless a verdict prevents it.
	Gateways map[string]bool
	// Stores are the nodes with that role.
	Stores map[string]bool
	// Zones has the zone of each node, spelled as in Sites and LeaderZones.
	Zones map[string]string
	// Sites and LeaderZones are the settings sites and placement.leader_zones.
	Sites, LeaderZones []string
	// Witness is the node that lets the cluster promote a site, or "".
	Witness string
	// LostAfter is the length of the node lease.
	LostAfter time.Duration
	// ReportOnly turns the remedies off.
	ReportOnly bool
}
