package sys

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/listener"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// root begins the topics that the broker itself publishes.
	root = "$SYS"
	// interval is how often the values are taken and published.
	interval = 10 * time.Second
	// statusTimeout bounds the question for the health of the cluster.
	statusTimeout = 2 * time.Second
)

// Topics publishes the broker's own values below $SYS. No value goes through Raft or is gathered on a hot
// path. After Start, one goroutine owns all changing fields that are not atomic.
type Topics struct {
	*local.Node
	// Began is when this process started.
	Began time.Time

	peers     *ask.Peers
	groups    *group.Set
	server    *session.Server
	ports     *listener.Ports
	status    func(context.Context) view.Status
	redirects redirects
	metrics   *prometheus.Registry // the session server's metrics, which Counters reads
	table     atomic.Pointer[table]
	sums      *sums
	known     atomic.Pointer[known] // a copy from sums, for other goroutines
	// clocks holds the result of Clocks.
	clocks atomic.Pointer[map[string]time.Duration]
}

// table holds the current values in the order of their topics. It is replaced as a whole.
type table struct{ messages []command.Message }

// New returns Topics without values. metrics has what the session server counts: see Tee.
func New(peers *ask.Peers, groups *group.Set, server *session.Server, ports *listener.Ports,
	metrics *prometheus.Registry,
) *Topics {
	s := &Topics{
		Node: groups.Node, Began: time.Now(), peers: peers, groups: groups, server: server, ports: ports,
		metrics: metrics, sums: newSums(),
	}
	s.table.Store(&table{})
	s.known.Store(s.sums.known())
	return s
}

// Start fills the table from this node's own sample, so that the first client finds values. A goroutine then
// keeps the table current until the node stops.
func (s *Topics) Start(status func(context.Context) view.Status) {
	s.status = status
	s.round(map[string]*sample{s.NodeID: s.sample()})
	s.Go(s.run)
}

func (s *Topics) run() {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		s.round(s.askAll())
		s.publish()
		select {
		case <-s.Ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// round adds samples to the sums and replaces the table.
func (s *Topics) round(samples map[string]*sample) {
	v := s.groups.View()
	s.sums.take(samples, v, time.Now())
	s.redirects.learn(s.NodeID, samples)
	s.known.Store(s.sums.known())
	ctx, cancel := context.WithTimeout(s.Ctx, statusTimeout)
	defer cancel()
	var st view.Status
	if len(samples) > 1 || len(members(v)) <= 1 {
		st = s.status(ctx)
	}
	s.table.Store(&table{s.values(v, &st)})
}

// publish hands the values to the subscribers of this node.
func (s *Topics) publish() {
	now := s.Now()
	for _, m := range s.table.Load().messages {
		m.PublishedAt, m.Retain = now, false
		s.server.Deliver("", &m)
	}
}

// askAll takes a sample of every node that is up, this one first.
func (s *Topics) askAll() map[string]*sample {
	samples, clocks := map[string]*sample{s.NodeID: s.sample()}, map[string]time.Duration{}
	ctx, cancel := context.WithTimeout(s.Ctx, ask.Brief)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range placement.OthersUp(s.groups.View(), s.NodeID) {
		wg.Add(1)
		go func() {
			defer wg.Done()
			resp, err := s.peers.Remote(ctx, id, wire.AskSys, nil)
			sample := new(sample)
			if err != nil || json.Unmarshal(resp, sample) != nil {
				return // its last values stand
			}
			mu.Lock()
			defer mu.Unlock()
			samples[id] = sample
			clocks[id] = time.Duration(s.Now()-sample.NowMS) * time.Millisecond
		}()
	}
	wg.Wait()
	s.clocks.Store(&clocks)
	return samples
}

// Clocks returns by how much the clock of each other node was behind this one when it was last asked.
func (s *Topics) Clocks() map[string]time.Duration {
	if clocks := s.clocks.Load(); clocks != nil {
		return *clocks
	}
	return nil
}

// Register names the question that Topics answer.
func (s *Topics) Register(q *wire.Questions) {
	q.Handle(wire.AskSys, func(context.Context, *wire.Dec) ([]byte, error) { return json.Marshal(s.sample()) })
}
