package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// Self is this process as a member of its cluster. It owns the cluster port, and decides who may use it.
type Self struct {
	*local.Node
	// Member is what this node says of itself to the others.
	Member form.Member
	// Port is the cluster port. The caller of Open closes it.
	Port *transport.ClusterPort
	// Hellos answers nodes that found, join or come back.
	Hellos *form.HelloServer

	peers  *ask.Peers
	groups *group.Set
	host   *raftfsm.Host
	lease  *lease.Lease
	proof  transport.Proof // of the certificate files
	ident  *form.Identity
	formed atomic.Bool // ident.Agreed is final, and any goroutine may read it

	entry      *entry
	known      *processes
	roll       rollCall
	recoveries recoveries
	bootstraps bootstraps
	promotions promotions
	claims     chan transport.PeerInfo // capacity 1; see noteClaim
	warnedJoin atomic.Bool

	savedLevel uint32      // the feature level in node.json when this process started
	outdated   atomic.Bool // see form.Identity.Outdated

	firstShards uint32        // the number of shards at bootstrap, if an earlier process knew it
	opened      chan struct{} // closed when Port is set
}

// Open binds the cluster port. Only hellos pass it until the other nodes have let this process in.
func Open(peers *ask.Peers, groups *group.Set, host *raftfsm.Host, held *lease.Lease,
	ident *form.Identity, proof transport.Proof,
) (*Self, error) {
	me := &Self{
		Node: groups.Node, peers: peers, groups: groups, host: host, lease: held, ident: ident, proof: proof,
		entry: newEntry(), known: newProcesses(), firstShards: ident.Shards, opened: make(chan struct{}),
		claims: make(chan transport.PeerInfo, 1), savedLevel: ident.FeatureLevel,
		bootstraps: bootstraps{own: form.LoadBootstrapID(groups.Cfg.DataDir, ident), conflicts: map[string]conflict{}},
	}
	cfg := &me.Cfg
	me.Hellos = &form.HelloServer{Secret: cfg.JoinToken, Recollect: me.recollect, Report: me.answerSurvey}
	me.outdated.Store(ident.Outdated())
	me.formed.Store(ident.Formed)
	err := errors.Join(me.recoveries.load(cfg.DataDir), me.loadPromotions(), checkNotClaimed(cfg.DataDir))
	if err != nil {
		return nil, err
	}
	me.Port, err = transport.OpenClusterPort(transport.ClusterConfig{
		Network: cfg.Network, Addr: cfg.ClusterAddr, NodeID: me.NodeID, ClusterID: me.ClusterID,
		BootstrapID: func() string { return string(me.BootstrapID()) }, CheckBootstrap: me.checkHandshake,
		Promotions: func() string { return groups.ControlPromotions().String() },
		TLS:        cfg.ClusterTLS, TLSFiles: cfg.ClusterTLSFiles,
		Resolve: me.resolve, ZoneOf: me.zoneOf, Admit: me.admitPeer,
		Run: me.entry.run, Trust: me.trustRun, Refusal: me.entry.refusedBy, FeatureLevel: local.KnownFeatureLevel,
		Logger: me.Log, Registerer: cfg.Registerer,
	})
	if err != nil {
		return nil, fmt.Errorf("%w: cluster-addr: %w", local.ErrConfig, err)
	}
	close(me.opened)
	addr := cmp.Or(cfg.AdvertiseAddr, me.Port.Addr().String())
	me.Member = form.Member{ID: me.NodeID, Addr: addr, Roles: cfg.Roles, Zone: cfg.Zone, FeatureLevel: local.KnownFeatureLevel}
	return me, nil
}

// zoneOf returns the zone of a member as a metric label, and "" for any other node.
func (me *Self) zoneOf(id string) string {
	if id == me.NodeID {
		return setting.SiteName(me.Cfg.Zone)
	}
	if rec := me.groups.View().Nodes[id]; rec != nil {
		return setting.SiteName(rec.Zone)
	}
	return ""
}

// Form returns when the node has a cluster. At its first start the node founds or joins one.
func (me *Self) Form() error {
	if !me.ident.Formed {
		me.ident.CreatedAt = me.Now()
		f := &form.Formation{
			Cfg: &me.Cfg, Identity: me.ident, Self: me.Member, Log: me.Log,
			Seeds: form.NewSeeds(&me.Cfg, me.Log), ClusterID: me.proof.ClusterID,
			VoterOrder: placement.VoterOrder,
		}
		me.Hellos.Set(f.Hello())
		if err := me.runFormation(f); err != nil {
			return err
		}
		me.outdated.Store(me.ident.Outdated())
		me.formed.Store(true)
	}
	if me.isNewAndAlone() {
		me.Go(me.stopIfClaimed)
	}
	me.Hellos.Set(form.Hello{Self: me.Member, Agreed: me.ident.Agreed, Formed: true})
	return nil
}

// Formed reports whether the node has a cluster.
func (me *Self) Formed() bool { return me.formed.Load() }

// Agreement returns the cluster and its members as they were when this node came in. The node must be formed.
func (me *Self) Agreement() *form.Agreement { return me.ident.Agreed }

// DialHello opens a connection for one hello, and notes the result for WaitsFor.
func (me *Self) DialHello(ctx context.Context, addr string) (net.Conn, error) {
	conn, _, err := me.dialHello(ctx, addr)
	return conn, err
}

func (me *Self) dialHello(ctx context.Context, addr string) (net.Conn, transport.PeerInfo, error) {
	conn, info, err := me.Port.DialPeer(ctx, addr, transport.KindJoin)
	if err == nil {
		if err = me.checkLevel(&info); err != nil {
			_ = conn.Close()
			conn = nil
		}
	}
	me.roll.note(addr, info, err)
	return conn, info, err
}

// ClusterID is the identity of the cluster, "" until it is formed.
func (me *Self) ClusterID() string {
	if !me.formed.Load() {
		return ""
	}
	return me.ident.ClusterID()
}

// resolve returns the cluster address of a node: the one that it has announced, or else the one in the control
// group, or else the one that this node learned when it bootstrapped or joined the cluster.
func (me *Self) resolve(id string) (string, bool) {
	recorded, current := me.recordedAddr(id)
	if addr := cmp.Or(me.known.announcedAddr(id, recorded, current), recorded); addr != "" {
		return addr, true
	}
	if me.formed.Load() && me.ident.Agreed != nil {
		for _, m := range me.ident.Agreed.Members {
			if m.ID == id {
				return m.Addr, true
			}
		}
	}
	return "", false
}

// DialPeer opens a connection for a link to node id. It ends this node if the peer refuses it as removed.
func (me *Self) DialPeer(ctx context.Context, id string) (net.Conn, error) {
	conn, _, err := me.Port.DialPeer(ctx, id, transport.KindPeer)
	me.endIfRemoved(err)
	return conn, err
}

// admitPeer refuses every connection of a removed node (I25, I31) or of a version that is too old, and leaves the
// rest to admitRun.
func (me *Self) admitPeer(p transport.PeerInfo) error {
	rec := me.groups.View().Nodes[p.NodeID]
	if err := me.recoveries.judge(p.NodeID, rec != nil && rec.State == command.NodeRemoved); err != nil {
		me.noteReturn(p)
		return err
	}
	if p.Kind != transport.KindJoin && me.groups.View().Forgotten(p.NodeID) {
		return errUnknownGateway
	}
	if err := me.checkLevel(&p); err != nil {
		return err
	}
	return me.admitRun(p)
}

// AcceptPeers serves peer links and hellos until the port closes.
func (me *Self) AcceptPeers() {
	for {
		conn, info, err := me.Port.AcceptPeer()
		if err != nil {
			if !errors.Is(err, net.ErrClosed) && me.Ctx.Err() == nil {
				me.Log.Warn("cluster port stopped accepting connections", zap.Error(err))
			}
			return
		}
		me.Go(func() {
			if info.Kind == transport.KindJoin {
				me.Hellos.Serve(conn, info.NodeID)
				return
			}
			_ = me.peers.Links.Serve(conn, info.NodeID) // a broken link is dialled again by its owner
		})
	}
}
