package gateway

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/retained"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/rounds"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

var (
	_ session.Sessions  = (*Gateway)(nil)
	_ session.Publisher = (*Gateway)(nil)
	_ session.Inbox     = (*Gateway)(nil)
	_ session.Retained  = (*Gateway)(nil)
	_ group.Gateway     = (*Gateway)(nil)
	_ origin.LaneNode   = (*Gateway)(nil)
)

// SysValues returns up to most $SYS values whose topics match filter and sort after the topic after, and the
// start of the next page. It does not block.
type SysValues func(filter, after string, most int) ([]command.Message, string)

// Parts holds the dependencies of a Gateway.
type Parts struct {
	Peers     *ask.Peers
	Groups    *group.Set
	Lease     *lease.Lease
	Routes    *route.Table
	Limits    *limit.Guard
	Payloads  *payload.Carrier
	Retained  *retained.Reader
	SysValues SysValues
	// Throttling reports whether clients wait because of limits.connect_rate.
	Throttling func() bool
}

// Gateway is the client-facing side of a node. It implements session.Backend.
type Gateway struct {
	ids atomic.Uint64 // counter for message IDs

	*local.Node
	peers      *ask.Peers
	groups     *group.Set
	lease      *lease.Lease
	routes     *route.Table
	limits     *limit.Guard
	payloads   *payload.Carrier
	retained   *retained.Reader
	sysValues  SysValues
	throttling func() bool

	server          *session.Server
	recorder        *recording.Recorder // nil without a journal
	watch           atomic.Pointer[WatchFn]
	met             *metrics
	sequencer       *publish.Sequencer
	flows           *publish.Flows
	flowChecks      *rounds.Group[struct{}, struct{}, struct{}]
	fences          publish.Fences
	waits           originWaits
	keyed           *keyedRoutes
	sink            *forwardSink
	turns           *shareTurns
	sharers         *sharers
	goodbyes        *goodbyes
	gathering       gathering
	offlineSearched atomic.Int64 // see maxOfflineSearch
	refetch         refetcher
	demand          routingDemand
	buffers         sync.Pool // *[]byte, encoded messages and route frames
	// fetches has a semaphore for each shard; see maxRemoteFetches.
	fetches [local.MaxShards + 1]chan struct{}
	// originUploads has one too; see maxOriginUploads.
	originUploads [local.MaxShards + 1]chan struct{}
	// epochs holds the highest epoch that each shard has returned to this node.
	epochs [local.MaxShards + 1]atomic.Uint64
	// started is the origin of the monotonic clock that orders the connections to this node.
	started time.Time
	// polling is set for the shards to which pollQueues has a request in flight.
	polling [local.MaxShards + 1]atomic.Bool

	ownerChecks *rounds.Group[uint32, command.SessionRef, struct{}] // by shard
	lapseChecks *rounds.Group[string, struct{}, lapse]              // by node
	unawaited   atomic.Int64                                        // see maxUnawaitedBytes

	streams      *stream.Reader
	wakeFeeders  func(*group.Lead, []state.QueueRef) // see SetFeeders
	cursors      pendingCursors
	kafkaOpen    sync.Map                                  // the command.SessionRef of each Kafka group that is open on this node, and not kicked
	delayedOpens *rounds.Group[string, struct{}, struct{}] // by tenant
	delayedReady sync.Map                                  // the tenants for which such a round has succeeded

	mu sync.Mutex
	// forwards are the streams to other nodes, by their id. The map is copied on write, under mu.
	forwards atomic.Pointer[map[string]*forwardTarget]
}

// New returns a Gateway with its session server, whose configuration is cfg and whose metrics go to reg.
func New(p Parts, cfg session.Config, reg prometheus.Registerer) *Gateway {
	gw := &Gateway{
		Node: p.Groups.Node, peers: p.Peers, groups: p.Groups, lease: p.Lease,
		routes: p.Routes, limits: p.Limits, payloads: p.Payloads, retained: p.Retained,
		sysValues: p.SysValues, throttling: p.Throttling,
		turns: newShareTurns(), sharers: newSharers(), goodbyes: newGoodbyes(), started: time.Now(),
	}
	for shard := range gw.fetches {
		gw.fetches[shard] = make(chan struct{}, maxRemoteFetches)
		gw.originUploads[shard] = make(chan struct{}, maxOriginUploads)
	}
	gw.demand.wake = make(chan struct{}, 1)
	gw.ownerChecks, gw.lapseChecks = rounds.New(gw.Go, gw.checkOwners), rounds.New(gw.Go, gw.checkLapse)
	gw.flowChecks = rounds.New(gw.Go, gw.checkFlows)
	gw.streams, gw.delayedOpens = stream.New(gw.groups, gw.payloads), rounds.New(gw.Go, gw.openDelayed)
	gw.met = newMetrics(gw.Cfg.Registerer)
	gw.forwards.Store(&map[string]*forwardTarget{})
	gw.sequencer, gw.flows, gw.keyed = publish.NewSequencer(sequencerNode{gw}), publish.NewFlows(), newKeyedRoutes(gw)
	gw.sink = newForwardSink(gw.Incarnation.Load, gw.deliverLocal)
	gw.sink.payload, gw.sink.stampOf = gw.payloads.Claim, gw.groups.StampOf
	gw.sink.overtaken = func(tenant string, m *command.Message) { gw.dropMessage(tenant, m, "qos0_slow") }
	cfg.Spool, cfg.Lack, cfg.MemoryWait = gw.payloads.NewFile, gw.lack, gw.limits.MemoryWait
	cfg.StateOverfull = gw.limits.Overfull
	gw.recorder = recording.New(gw.Journal)
	cfg.Recorder = gw.recorder
	backend := session.Backend{Sessions: gw, Devices: gw, Publisher: gw, Inbox: gw, Retained: gw, Streams: gw}
	gw.server = session.NewServer(cfg, backend, gw.Log, reg)
	gw.payloads.Connect(gw.limits.DiskLow, gw.server.DisconnectEvicted)
	gw.limits.IgnoreTemporary(gw.payloads.FileBytes)
	gw.showDropReasons()
	return gw
}

// Server returns the session server, which has the connections.
func (gw *Gateway) Server() *session.Server { return gw.server }

// Register registers the Gateway's RPC handlers.
func (gw *Gateway) Register(q *wire.Questions) {
	gw.registerTakeover(q)
	gw.keyed.register(q)
	gw.streams.Register(q)
	gw.registerKafka(q)
	q.Handle(wire.AskQueueEnds, gw.answerQueueEnds)
	q.Handle(wire.AskOver, gw.answerOver)
}

// Follow closes the forward lanes to processes that are gone, and polls the shards that have no
// local replica. It is called on every change of the control group, and every second.
func (gw *Gateway) Follow(v *state.ControlView) {
	gw.recorder.Exclude(setting.JournalExcludes(v))
	gw.recorder.Flush()
	gw.offlineSearched.Store(0)
	gw.followSplits(v)
	gw.followLimits()
	gw.pruneForwards(v)
	gw.groups.FollowClocks(v)
	if v.Restore != nil {
		gw.fences.Reset()
	}
	for id, rec := range v.Nodes {
		if !rec.Up {
			gw.routes.Table.DropNode(id, rec.Incarnation)
		} else if rec.Incarnation > 0 {
			gw.routes.Table.DropNode(id, rec.Incarnation-1)
		}
		if id != gw.NodeID {
			gw.met.showPeer(id)
		}
	}
	gw.met.routes.Set(float64(gw.routes.Table.Len()))
	gw.pollQueues()
}
