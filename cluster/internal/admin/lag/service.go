package lag

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

const (
	// maxListed limits view.Stream.Readers.
	maxListed = 100
	// listTimeout lets a node reply after one of its probes has timed out.
	listTimeout = probeTimeout + 2*time.Second
)

// Service measures the readers in the shards that this node leads, and its own clean sessions.
type Service struct {
	peers  *ask.Peers
	groups *group.Set
	server *session.Server
	last   atomic.Pointer[sample]
}

// Start registers the metrics, and samples until the node stops.
func Start(peers *ask.Peers, groups *group.Set, server *session.Server) *Service {
	s := &Service{peers: peers, groups: groups, server: server}
	s.last.Store(&sample{})
	if reg := groups.Cfg.Registerer; reg != nil {
		reg.MustRegister(newCollector(func() []streamReport { return s.last.Load().streams(s.sources()) }))
	}
	groups.Go(func() { s.run(groups.Ctx) })
	return s
}

// Register registers the RPC handlers.
func (s *Service) Register(q *wire.Questions) {
	q.Handle(wire.AskStreamLag, s.answerProbe)
	q.Handle(wire.AskStreamReaders, s.answerReaders)
	q.Handle(wire.AskGroupProgress, s.answerGroup)
}

// listRequest is the body of wire.AskStreamReaders. The reply is a report.
type listRequest struct {
	Shard  uint32 // 0 for the node's clean sessions
	Stream streamID
}

// Describe measures the readers of a stream now, and adds them to its description.
func (s *Service) Describe(ctx context.Context, home *state.StreamView, out *view.Stream) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	id := streamID{streamName{home.Tenant, home.Name}, home.ID, int(home.Config.Partitions)}
	routing, v := s.groups.Routing(), s.groups.View()
	// A node that is down has lost its clean sessions.
	nodes := slices.DeleteFunc(slices.Sorted(maps.Keys(v.Nodes)), func(node string) bool {
		return !placement.Up(v, node) || !placement.HasRole(v.Nodes[node].Roles, local.RoleGateway)
	})
	names := make([]string, len(nodes)+int(routing.Shards()))
	replies := make([][]byte, len(names))
	concurrently(len(names), func(i int) {
		shard := uint32(max(i+1-len(nodes), 0))
		body, _ := json.Marshal(listRequest{shard, id}) // it has only strings and numbers
		// A failed request has no reply, which is reported below.
		if shard == 0 {
			names[i] = "node " + nodes[i]
			replies[i], _ = s.peers.Ask(ctx, nodes[i], wire.AskStreamReaders, body)
		} else {
			names[i] = fmt.Sprint("shard ", shard)
			replies[i], _ = routing.AskLeader(ctx, shard, wire.AskStreamReaders, body)
		}
	})
	var total report
	for i, resp := range replies {
		if part, err := ask.Decode[report](resp); err != nil {
			out.ReadersUnknown = append(out.ReadersUnknown, names[i])
		} else {
			total.merge(*part, maxListed)
		}
	}
	out.Readers, out.ReaderCount = total.Worst, total.Count
}

func (s *Service) answerReaders(ctx context.Context, d *wire.Dec) ([]byte, error) {
	req, err := ask.Decode[listRequest](d.B)
	if err != nil {
		return nil, err
	}
	var shard *state.Shard
	if req.Shard != 0 {
		rep, err := s.leading(ctx, req.Shard)
		if err != nil {
			return nil, err
		}
		shard = rep.State
	}
	p := pass{groups: s.groups}
	r := p.measure(ctx, req.Stream, s.readersOf(shard)[req.Stream], maxListed)
	for i := range r.Worst {
		w := &r.Worst[i]
		w.Name, w.Filter = shorten(w.Name), shorten(w.Filter)
	}
	return json.Marshal(r)
}

func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "..."
}

// leading returns the replica of a shard once a quorum has confirmed that it is the leader.
func (s *Service) leading(ctx context.Context, shard uint32) (*group.Replica, error) {
	rep := s.groups.Replica(shard)
	if rep == nil || s.groups.Leading(shard) == nil {
		return nil, local.ErrNoLeader
	}
	index, err := rep.Group.ReadIndex(ctx)
	if err != nil {
		return nil, err
	}
	return rep, rep.Group.WaitApplied(ctx, index)
}
