package member

import (
	"context"
	"encoding/json"
	"io"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/site"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A survey uses hellos, because a node that has started without a quorum accepts no other connection. It also uses the
// links that exist, because Raft can go on over those when a firewall drops new connections.

const (
	// surveyTimeout covers the four round trips of a hello with TLS.
	surveyTimeout = 1500 * time.Millisecond
	// linkHeadStart is how long a survey waits for a reply over a link before it also dials.
	linkHeadStart = 300 * time.Millisecond
	// maxReportBytes has room for a replica of every shard.
	maxReportBytes = 1 << 20
)

// Survey asks the members for which include is true about their replicas.
func (me *Self) Survey(ctx context.Context, include func(node string) bool) *site.Survey {
	s := &site.Survey{Reports: map[string]site.Report{}}
	if !me.Formed() {
		return s
	}
	if include(me.NodeID) {
		s.Reports[me.NodeID] = me.report()
	}
	ctx, cancel := context.WithTimeout(ctx, max(surveyTimeout, me.Cfg.Raft.Heartbeat))
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for id := range (&comeback{me: me}).others() {
		if !include(id) {
			continue
		}
		all.Go(func() {
			if r, ok := me.askReport(ctx, id); ok {
				mu.Lock()
				defer mu.Unlock()
				s.Reports[id] = r
			}
		})
	}
	all.Wait()
	s.Control = me.groups.ControlPromotions() // the handshakes may have brought a promotion
	return s
}

// askReport returns the first report that arrives in either way. It dials only if the link fails or is slow, because a
// peer logs and counts a handshake that is abandoned.
func (me *Self) askReport(ctx context.Context, id string) (site.Report, bool) {
	if !me.peers.Links.Up(id) {
		return me.askByHello(ctx, id)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reports := make(chan *site.Report, 2) // one for each way, nil for a failure
	ask := func(way func(context.Context, string) (site.Report, bool)) {
		if r, ok := way(ctx, id); ok {
			reports <- &r
		} else {
			reports <- nil
		}
	}
	go ask(me.askByLink)
	select {
	case r := <-reports:
		if r == nil {
			return me.askByHello(ctx, id)
		}
		return *r, true
	case <-time.After(linkHeadStart):
	}
	go ask(me.askByHello)
	for range 2 {
		if r := <-reports; r != nil {
			return *r, true
		}
	}
	return site.Report{}, false
}

func (me *Self) askByLink(ctx context.Context, id string) (r site.Report, ok bool) {
	raw, err := me.peers.Remote(ctx, id, wire.AskSurvey, nil)
	ok = err == nil && json.Unmarshal(raw, &r) == nil
	return r, ok && len(r.Replicas) > 0 && r.Shards <= local.MaxShards
}

// Register registers the handler of wire.AskSurvey.
func (me *Self) Register(q *wire.Questions) {
	q.Handle(wire.AskSurvey, func(context.Context, *wire.Dec) ([]byte, error) { return json.Marshal(me.ownReport()) })
}

func (me *Self) askByHello(ctx context.Context, id string) (r site.Report, ok bool) {
	conn, info, err := me.Port.DialPeer(ctx, id, transport.KindJoin)
	if err != nil {
		return r, false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	deadline, _ := ctx.Deadline()
	ok = info.ClusterID == me.ClusterID() && conn.SetDeadline(deadline) == nil &&
		json.NewEncoder(conn).Encode(form.Hello{Self: me.Member, Agreed: me.ident.Agreed, Formed: true, Survey: true}) == nil &&
		json.NewDecoder(io.LimitReader(conn, maxReportBytes)).Decode(&r) == nil
	return r, ok && len(r.Replicas) > 0 && r.Shards <= local.MaxShards
}

// answerSurvey returns this node's report for a member of its cluster.
func (me *Self) answerSurvey(h *form.Hello) any {
	if h.Agreed.Cluster() != me.ClusterID() {
		return site.Report{}
	}
	return me.ownReport()
}

// ownReport is empty for a node that has stopped. It counts as silent, although a stalled disk can keep its port open.
func (me *Self) ownReport() site.Report {
	if !me.Formed() || me.Failure() != nil || me.Ctx.Err() != nil {
		return site.Report{}
	}
	return me.report()
}

func (me *Self) report() site.Report {
	v := me.groups.View()
	r := site.Report{
		Site: setting.SiteName(me.Cfg.Zone), Shards: v.Shards, Promotions: setting.Promotions(v).String(),
		Witness: placement.HasRole(me.Cfg.Roles, local.RoleWitness), Store: placement.HasRole(me.Cfg.Roles, local.RoleStore),
		Replicas: map[uint32]quorum.Replica{},
	}
	if g := me.groups.Group(0); g != nil {
		r.Replicas[0] = g.Candidacy()
	}
	for _, replica := range me.groups.Replicas() {
		r.Replicas[replica.ID] = replica.Group.Candidacy()
	}
	r.Shards = max(r.Shards, me.firstShards)
	return r
}
