package load

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// startPoll is how often Run checks whether the node has begun to serve.
const startPoll = 250 * time.Millisecond

// Meter measures the load of this node and its replicas. All methods are safe for concurrent use.
type Meter struct {
	node        *local.Node
	peers       *ask.Peers
	groups      *group.Set
	connections func() int
	latest      atomic.Pointer[sample]

	// These fields belong to Run.
	cpu         workRate
	windows     map[*group.Replica]*shardWindow
	limitsRead  time.Time
	coreLimit   float64
	memoryLimit int64
}

// sample is the immutable result of one measurement.
type sample struct {
	cpu, memory, disk view.Resource
	shards            map[uint32]Shard
}

// nodeReport is the answer to wire.AskNodeLoad.
type nodeReport struct {
	Node   view.NodeLoad `json:"node"`
	Shards []Shard       `json:"shards,omitempty"` // that the node leads
}

// New returns a Meter and registers its metrics. connections returns the number of connected clients.
func New(peers *ask.Peers, groups *group.Set, connections func() int) *Meter {
	m := &Meter{node: groups.Node, peers: peers, groups: groups, connections: connections}
	m.latest.Store(&sample{})
	m.measure(time.Now())
	if reg := m.node.Cfg.Registerer; reg != nil {
		reg.MustRegister(newCollector(m))
	}
	return m
}

// Register adds the handlers for the questions about load.
func (m *Meter) Register(q *wire.Questions) {
	q.Handle(wire.AskNodeLoad, func(context.Context, *wire.Dec) ([]byte, error) { return json.Marshal(m.report()) })
	q.Handle(wire.AskShardLoad, func(_ context.Context, d *wire.Dec) ([]byte, error) {
		id := uint32(d.Uint())
		if err := d.Err(); err != nil {
			return nil, err
		}
		r := m.groups.Replica(id)
		if r == nil || m.groups.Leading(id) == nil {
			return nil, local.ErrNoLeader
		}
		return json.Marshal(m.OfReplica(r))
	})
}

// Run measures until the node stops. It begins when the node serves: replaying logs at startup is not load,
// and must not trigger an autoscaler.
func (m *Meter) Run() {
	for !m.node.Phase().Serving() {
		if local.Sleep(m.node.Ctx, startPoll) != nil {
			return
		}
	}
	m.cpu, m.windows = nil, nil
	m.measure(time.Now())
	for local.Sleep(m.node.Ctx, sampleEvery) == nil {
		m.measure(time.Now())
	}
}

func (m *Meter) measure(now time.Time) {
	if m.limitsRead.IsZero() || now.Sub(m.limitsRead) >= time.Minute { // a container can be resized
		m.limitsRead, m.coreLimit = now, resource.CoreLimit()
		m.memoryLimit = resource.Lowest(m.node.Cfg.Limits.MemoryHigh, resource.RuntimeMemory(),
			resource.CgroupMemory(), resource.MachineMemory())
	}
	s := &sample{
		cpu:    view.Resource{Used: m.cpu.add(now, resource.CPUTime()), Limit: m.coreLimit},
		memory: view.Resource{Used: float64(resource.LiveMemory()), Limit: float64(m.memoryLimit)},
		disk:   m.measureDisk(),
		shards: m.measureShards(now),
	}
	m.node.AlarmRegistry.Set(alarm.ShardHot, hotShards(s.shards, func(id uint32) bool { return m.groups.Leading(id) != nil })...)
	m.latest.Store(s)
}

// measureDisk sets the limit where the node begins to refuse publishes.
func (m *Meter) measureDisk() view.Resource {
	u, err := m.node.FS().GetDiskUsage(m.node.Cfg.DataDir)
	if err != nil || u.TotalBytes == 0 {
		return view.Resource{}
	}
	used := float64(u.UsedBytes)
	room := float64(u.AvailBytes) - float64(m.node.Cfg.Limits.DiskFreeMin)
	return view.Resource{Used: used, Limit: used + max(0, room)}
}

func (m *Meter) measureShards(now time.Time) map[uint32]Shard {
	replicas := m.groups.Replicas()
	if len(replicas) == 0 {
		m.windows = nil
		return nil
	}
	slots := map[uint32]int{}
	for _, shard := range m.groups.View().Slots {
		slots[shard]++
	}
	shards, windows := map[uint32]Shard{}, map[*group.Replica]*shardWindow{}
	for _, r := range replicas {
		if m.groups.ServingReplica(r.ID) != r {
			continue // a new replica is busy because it catches up
		}
		w := m.windows[r]
		if w == nil || w.slots != slots[r.ID] {
			w = &shardWindow{slots: slots[r.ID]}
			_, w.cursor = r.State.Activity(0)
		}
		samples, next := r.State.Activity(w.cursor)
		shards[r.ID] = w.add(now, r.Group.ApplyTime(), summarize(samples, next-w.cursor))
		w.cursor, windows[r] = next, w
	}
	m.windows = windows
	return shards
}

// OfReplica returns the load of a replica of this node.
func (m *Meter) OfReplica(r *group.Replica) Shard {
	s := m.latest.Load().shards[r.ID]
	s.ID, s.Sessions = r.ID, r.State.Stats().Sessions
	return s
}

func (m *Meter) report() nodeReport {
	s, cfg := m.latest.Load(), &m.node.Cfg
	n := view.NodeLoad{
		Node: m.node.NodeID, CPU: s.cpu, Memory: s.memory, Disk: s.disk,
		Connections: view.Resource{Used: float64(m.connections()), Limit: float64(cfg.Session.MaxConnections)},
	}
	if placement.HasRole(cfg.Roles, local.RoleGateway) {
		ratio, _ := utilization(&n, local.RoleGateway)
		n.GatewayUtilization = &ratio
	}
	if placement.HasRole(cfg.Roles, local.RoleStore) {
		ratio, _ := utilization(&n, local.RoleStore)
		n.StoreUtilization = &ratio
	}
	out := nodeReport{Node: n}
	for _, r := range m.groups.Replicas() {
		// The child of a split is not a shard until the slot map names it.
		if m.groups.Leading(r.ID) != nil && r.ID <= m.groups.View().Shards {
			out.Shards = append(out.Shards, m.OfReplica(r))
		}
	}
	return out
}
