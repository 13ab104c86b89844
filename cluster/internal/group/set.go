package group

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/msgtime"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// Observer is notified of what the local replicas apply. Its methods run on the apply goroutine and must not
// block.
type Observer interface {
	// ControlLoaded is called when the control group's state was read from the disk or from a snapshot.
	ControlLoaded(v *state.ControlView)
	// ControlChanged is called after each entry that has changed the view.
	ControlChanged(before, after *state.ControlView)
	// Applied is called only for the shards that this node leads, so that one node reports each effect.
	Applied(shard uint32, e *state.Effects)
}

// Gateway is the interface through which the shards reach this node's clients.
type Gateway interface {
	origin.Node
	route.Sender
	// Applied receives the effects of an entry from any local replica. It must not block.
	Applied(shard uint32, e *state.Effects)
	// Resume compensates for the effects that a replica has skipped.
	Resume(shard uint32, s *state.Shard)
	// CountDropped counts messages that did not reach a session.
	CountDropped(reason string, messages int)
}

// Set holds the local replicas, and reaches the leaders of all groups.
type Set struct {
	*local.Node
	// ControlState is this node's replica of the control group. Most readers want View.
	ControlState *state.Control
	// LaneMetrics covers all lanes of the node, including the forward lanes to other gateways.
	LaneMetrics *lane.Metrics
	// SmallEntries counts the applied entries that are not part of a large payload. It shows whether other
	// clients are active.
	SmallEntries atomic.Uint64

	peers         *ask.Peers
	host          *raftfsm.Host
	ident         *form.Identity
	levelUnsaved  bool // node.json lacks the feature level in ident
	observer      Observer
	port          *transport.ClusterPort
	gateway       Gateway
	applyDuration *prometheus.HistogramVec

	control atomic.Pointer[raftfsm.Group]
	changed chan struct{} // capacity 1: the view has changed

	dueIndex atomic.Uint64 // what the view must have reached; see KeepsUp
	nextDue  grantedIndex  // owned by the caller of NoteGrant

	promotions atomic.Pointer[quorum.History] // of the control group

	// replicas and leads are indexed by shard. Every message reads them, and they change rarely.
	replicas [local.MaxShards + 1]atomic.Pointer[Replica]
	leads    [local.MaxShards + 1]atomic.Pointer[Lead]
	// dropping marks a replica that is being deleted. It has left replicas, and no new one may be opened yet.
	dropping [local.MaxShards + 1]atomic.Bool

	routing atomic.Pointer[Routing] // set before clients are served, and replaced after each split
	fenced  atomic.Uint64
	asked   atomic.Uint32 // counts attempts to find an unknown leader

	mu    sync.Mutex
	hints map[uint32]string // guarded by mu: shard leaders as reported by other nodes

	clocks      *msgtime.Clocks
	startClocks sync.Once // with the first replica of a shard
	// reportedContact is the latest contact of another node with a quorum of the control group.
	reportedContact atomic.Pointer[time.Time]
}

// New returns a Set without replicas. Attach must be called before the first one is opened.
func New(node *local.Node, peers *ask.Peers, host *raftfsm.Host, ident *form.Identity, o Observer) *Set {
	gs := &Set{
		Node: node, peers: peers, host: host, ident: ident, observer: o,
		ControlState: state.NewControl(), changed: make(chan struct{}, 1), hints: map[uint32]string{},
		LaneMetrics: lane.NewMetrics(node.Cfg.Registerer), applyDuration: newApplyDuration(),
		clocks: msgtime.NewClocks(node.NodeID, node.Now),
	}
	if reg := node.Cfg.Registerer; reg != nil {
		reg.MustRegister(gs.applyDuration)
	}
	return gs
}

// Attach supplies the two components that themselves depend on the Set.
func (gs *Set) Attach(port *transport.ClusterPort, gateway Gateway) {
	gs.port, gs.gateway = port, gateway
}
