package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// errNotControlLeader is the answer of a node that does not lead. It means that nothing was decided.
var errNotControlLeader = errors.New("not the leader of the control group")

// maxCommitted bounds the commands of one decision. The largest decision is a promotion, which places every shard.
const maxCommitted = local.MaxShards + 1

// leader exists while this node leads the control group.
type leader struct {
	merge  *lane.Merger
	cancel context.CancelFunc
	done   chan struct{}
	// confirm waits until a majority has confirmed this leader, and all earlier decisions are applied.
	confirm func(context.Context) error
	// turn holds one token. It serialises changes, so that each is judged by a view with all earlier ones.
	turn chan struct{}
	// unheard is set when a commit has returned without an outcome. Its decision may still reach the log.
	unheard atomic.Bool

	term uint64
	// serving and routing say when the node leases and the routing leases expire.
	serving, routing *lease.Expiries
	// fences hands requests to the lease watch. It has no buffer: each shard leader has one request at a time.
	fences chan fenceRequest
}

// OnLeader starts or ends the duties of the control leader. The control group calls it when this node gains
// or loses the leadership.
func (c *Control) OnLeader(leading bool, term uint64) {
	if old := c.lead.Swap(nil); old != nil {
		old.cancel()
		<-old.done
		c.Log.Info("lost leadership of the control group", zap.String("event", "raft.leadership_lost"), zap.Uint32("group", 0))
	}
	if !leading || c.Ctx.Err() != nil {
		return
	}
	g := c.groups.Group(0)
	for g == nil { // elected before Set.OpenControl returned
		select {
		case <-c.Ctx.Done():
			return
		case <-time.After(time.Millisecond):
			g = c.groups.Group(0)
		}
	}
	c.Log.Debug("became leader of the control group", zap.Uint32("group", 0), zap.Uint64("term", term))
	if !c.raiseOldLevel(g) {
		return
	}
	ctx, cancel := context.WithCancel(c.Ctx)
	l := &leader{merge: lane.NewMerger(c.NodeID, g, c.Now, c.Cfg.Raft.EntryMax), cancel: cancel, done: make(chan struct{}), turn: make(chan struct{}, 1)}
	l.confirm = func(ctx context.Context) error {
		index, err := g.ReadIndex(ctx)
		if err != nil {
			return err
		}
		return g.WaitApplied(ctx, index)
	}
	c.takeOverLeases(l, term)
	c.lead.Store(l)
	go func() {
		defer close(l.done)
		watch := make(chan struct{})
		go func() { defer close(watch); c.watchLeases(ctx, l) }()
		keep := make(chan struct{})
		go func() { defer close(keep); c.reconcile(ctx, l) }()
		gateways := make(chan struct{})
		go func() { defer close(gateways); c.keepEphemerals(ctx, l) }()
		sites := make(chan struct{})
		go func() { defer close(sites); c.failOver(ctx, l) }()
		l.merge.Run(ctx)
		<-sites
		<-gateways
		<-watch
		<-keep
	}()
	if c.groups.View().ClusterID == "" {
		c.form(l)
	}
}

// form commits the initial members and the first placement in one entry. A new leader has applied all earlier
// entries before it gets here, so only one first placement takes effect, whichever versions the members run.
func (c *Control) form(l *leader) {
	nodes := c.member.Agreement().Nodes()
	s := c.Cfg.Settings
	settings := append(setting.FormedWith(&c.Cfg), form.NewBootstrapID().Setting(), setting.FormedClosed())
	placed := placement.Initial(nodes, s.Shards, s.Replicas)
	if sites := setting.ConfiguredSites(&c.Cfg); sites != "" { // they take effect when all members have started
		settings = append(settings, command.Setting{Key: setting.KeyPendingSites, Value: sites})
		if stretched := placement.InitialInSites(nodes, s.Shards, sites); stretched != nil {
			placed, s.Replicas = stretched, setting.SiteReplicas
		}
	}
	body := command.AppendForm(nil, &command.Form{
		ClusterID: c.member.Agreement().ClusterID, Nodes: nodes, Shards: uint32(s.Shards), Replicas: uint32(s.Replicas),
		Settings: settings,
	})
	for i, replicas := range placed {
		body = command.AppendPlace(body, &command.Place{Shard: uint32(i + 1), Replicas: replicas, Founding: true})
	}
	body = form.AppendSecret(&c.Cfg, body)
	if c.Cfg.BootstrapACL != command.FallbackUnset { // in the same entry, so that no client meets an open cluster
		body = command.AppendEditRules(body, &command.EditRules{Default: c.Cfg.BootstrapACL})
	}
	if slices.ContainsFunc(nodes, func(n command.Node) bool { return n.FeatureLevel < local.OldestLevel }) {
		body = c.appendRaise(body) // an older version has agreed on the list
	}
	l.propose(body, func(err error) {
		if err != nil {
			c.Log.Warn("cluster bootstrap failed, the next leader will retry", zap.Error(err))
		}
	})
}

// takeTurn returns when nobody else is changing a member, an operation or a restore. The caller then sees all
// earlier changes, and gives the turn back with done.
func (l *leader) takeTurn(ctx context.Context) (done func(), err error) {
	select {
	case l.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	done = func() { <-l.turn }
	if l.unheard.Swap(false) {
		// Once this tick is applied, every earlier proposal in the log is applied too.
		if _, err := l.commit(ctx, command.AppendTick(nil)); err != nil {
			done()
			return nil, err
		}
	}
	return done, nil
}

// propose puts commands of the leader itself into the control group's log.
func (l *leader) propose(cmds []byte, done func(error)) {
	l.merge.Submit(command.AppendBatch(nil, &command.BatchHeader{}, cmds), func(_ command.BatchResult, _ uint64, err error) { done(err) })
}

// commit proposes the commands of one decision, which take effect together, and returns the first result that
// is not OK.
func (l *leader) commit(ctx context.Context, cmd []byte) (command.ResultCode, error) {
	type answer struct {
		code command.ResultCode
		err  error
	}
	ch := make(chan answer, 1)
	l.merge.Submit(command.AppendBatch(nil, &command.BatchHeader{}, cmd), func(res command.BatchResult, _ uint64, err error) {
		if err != nil {
			ch <- answer{err: err}
			return
		}
		rs, err := command.DecodeResults(res.Results, maxCommitted)
		if err != nil || len(rs) == 0 {
			ch <- answer{err: wire.ErrMalformed}
			return
		}
		// Of several commands the first refusal counts.
		code := rs[0].Code
		for _, r := range rs {
			if r.Code != command.OK {
				code = r.Code
				break
			}
		}
		ch <- answer{code: code}
	})
	select {
	case a := <-ch:
		if a.err != nil {
			l.unheard.Store(true)
			return 0, fmt.Errorf("%w: the outcome is unknown: %w", local.ErrNoLeader, a.err)
		}
		return a.code, nil
	case <-ctx.Done():
		l.unheard.Store(true)
		return 0, context.Cause(ctx)
	}
}
