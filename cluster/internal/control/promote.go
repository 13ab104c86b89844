package control

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/site"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// promoteWait bounds the wait for the elections that follow a promotion.
const promoteWait = 25 * time.Second

func everyNode(string) bool { return true }

// SiteStatus says whether the cluster can lose a site. It needs no quorum, and waits briefly for silent nodes.
func (c *Control) SiteStatus(ctx context.Context) view.SiteStatus {
	v := c.groups.View()
	if setting.Sites(v) == nil && c.groups.LeaderOf(0) != "" && v.Formed() {
		return c.reportSites(c.member.Survey(ctx, func(id string) bool { return id == c.NodeID || c.usesSites() }))
	}
	return c.reportSites(c.member.Survey(ctx, everyNode))
}

// usesSites reports whether a voter has a site in any local replica.
func (c *Control) usesSites() bool {
	for id := range c.groups.View().Shards + 1 {
		if g := c.groups.Group(id); g != nil && g.Voters().In("") < len(g.Voters()) {
			return true
		}
	}
	return false
}

// SiteStatusOf is SiteStatus for a caller that has the reports of the nodes.
func (c *Control) SiteStatusOf(reports map[string]site.Report) view.SiteStatus {
	return c.reportSites(&site.Survey{Reports: reports, Control: c.groups.ControlPromotions()})
}

// SitesProtected reports whether SiteStatus would say that either site can take over. It asks only the nodes that can vote.
func (c *Control) SitesProtected(ctx context.Context) bool {
	v := c.groups.View()
	return c.reportSites(c.member.Survey(ctx, func(id string) bool {
		rec := v.Nodes[id]
		return rec == nil || placement.HasRole(rec.Roles, local.RoleStore) || placement.HasRole(rec.Roles, local.RoleWitness)
	})).State == view.SitesProtected
}

// reportSites decides whether each site could take over and serve, for the status, the gauge and the failover alike.
// It adds stalled disks, full disks and drains to what describeSites finds in the Raft logs.
func (c *Control) reportSites(s *site.Survey) view.SiteStatus {
	drained := func(id string) bool {
		rec := c.groups.View().Nodes[id]
		return rec != nil && (rec.State == command.NodeDraining || rec.State == command.NodeDrained)
	}
	return s.WithHindrances(s.WithStalls(c.describeSites(s), c.Fitness().Stalled), c.Fitness().Full, drained)
}

func (c *Control) describeSites(s *site.Survey) view.SiteStatus {
	v := c.groups.View()
	l := site.Layout{Stores: map[string][]string{}, Witness: placement.Witness(v), Manual: !setting.FailoverAuto(v)}
	for _, name := range setting.Sites(v) {
		l.Stores[name] = nil
	}
	for id, rec := range v.Nodes {
		if name := setting.SiteOf(v, id); name != "" && rec.State != command.NodeRemoved && placement.HasRole(rec.Roles, local.RoleStore) {
			l.Stores[name] = append(l.Stores[name], id)
		}
	}
	l.LinkDown = c.Fitness().LinkDownBetween
	st := s.Status(l)
	if reason := c.member.PromotionConflict(); reason != "" {
		st.State, st.Detail = view.SitesConflict, reason
	}
	return st
}

// PromoteSite lets a site continue without the other one, and returns when every group has a leader. It needs no
// quorum, and can be repeated. dryRun only checks that nothing would be lost. Errors: *view.Refusal, after which
// nothing has changed, and local.ErrNoLeader, after which the promotion may still complete.
func (c *Control) PromoteSite(ctx context.Context, name string, dryRun bool) (view.SiteStatus, error) {
	name = setting.SiteName(name)
	first := c.member.Survey(ctx, everyNode)
	responds := func(id string) bool { return first.Reports[id].Replicas != nil }
	s := c.member.Survey(ctx, responds) // a leader may have given a silent node its vote during the wait for that node
	st := c.describeSites(s)
	reported := s.WithStalls(st, c.Fitness().Stalled)
	if err := cmp.Or(checkPromotion(&st, name), checkStalls(&reported, name)); err != nil || dryRun {
		return reported, err
	}
	ctx, cancel := context.WithTimeout(ctx, promoteWait+10*c.Cfg.Raft.Heartbeat)
	defer cancel()
	var err error
	switch own := s.Of(name); {
	case len(own.WithoutQuorum()) == 0: // it has been promoted already
	case st.State != view.SitesNoQuorum && reported.State == view.SitesNoQuorum:
		return reported, view.Refuse(view.CodeConflict, "%s", reported.Detail)
	case st.State != view.SitesNoQuorum:
		return st, view.Refuse(view.CodeConflict, "every group has a quorum, so site %s needs no promotion: "+
			"to move the leaders there, set placement.leader_zones; to take the other site out, stop its nodes first", name)
	case own.Config(0).Stretched(): // the next control leader promotes the site in the shards
		err = c.member.Promote(name, own.Config(0).Epoch())
	case c.unreachableLeader(s) != "":
		return st, view.Refuse(view.CodeConflict, "the witness follows node %s, which this node cannot reach: "+
			"promote the other site there, or stop that site's nodes first", c.unreachableLeader(s))
	default:
		err = c.promoteShards(ctx, name, own)
	}
	if err == nil {
		err = c.awaitLeaders(ctx, name)
	}
	if err != nil {
		return st, err
	}
	return c.reportSites(c.member.Survey(ctx, responds)), nil
}

// unreachableLeader returns the control leader if it has not responded to a survey, but still reports by way of the witness.
func (c *Control) unreachableLeader(s *site.Survey) string {
	for id, r := range c.Fitness().Reports {
		if r.LeadsControl && s.Reports[id].Replicas == nil && c.Fitness().LinkDownTo(id) {
			return id
		}
	}
	return ""
}

func checkPromotion(st *view.SiteStatus, name string) error {
	switch i := slices.IndexFunc(st.Sites, func(s view.Site) bool { return s.Name == name }); {
	case st.State == view.SitesOff:
		return view.Refuse(view.CodeConflict, "this cluster does not use sites: if it has lost its quorum for good, see flotilla cluster recover")
	case st.State == view.SitesConflict:
		return view.Refuse(view.CodeConflict, "%s", st.Detail)
	case i < 0:
		return view.Refuse(view.CodeNotFound, "%q is not a site of this cluster: see flotilla site status", name)
	case !st.Sites[i].Promotable:
		return view.Refuse(view.CodeQuorumAtRisk, "site %s cannot be promoted without loss: %s. "+
			"Start the missing nodes, or use the other site if it serves or can be promoted. "+
			"If neither is possible, only flotilla cluster recover remains", name, st.Sites[i].Reason)
	}
	return nil
}

// checkStalls refuses a site that could not elect leaders, because a promotion cannot be undone.
func checkStalls(reported *view.SiteStatus, name string) error {
	for _, s := range reported.Sites {
		if s.Name == name && !s.Promotable {
			return view.Refuse(view.CodeConflict, "site %s cannot serve, because %s: repair the storage and try again", name, s.Reason)
		}
	}
	return nil
}

// promoteShards asks the control leader for the promotion. After a restart, that leader has yet to be elected, and the
// survey of the site may have missed a promotion that is already in its log.
func (c *Control) promoteShards(ctx context.Context, name string, own *site.Survey) error {
	for c.groups.Barrier(ctx) != nil {
		if local.Sleep(ctx, leaseWatchEvery) != nil {
			return fmt.Errorf("%w: the control group has not elected a leader yet: see flotilla site status", local.ErrNoLeader)
		}
	}
	if s := c.member.Survey(ctx, func(id string) bool { return own.Reports[id].Replicas != nil }); len(s.WithoutQuorum()) == 0 {
		return nil
	}
	_, err := decide(ctx, c, wire.AskPromote, name, c.judgePromotion)
	return err
}

// awaitLeaders waits until every group has a leader and has demoted the other site.
func (c *Control) awaitLeaders(ctx context.Context, name string) error {
	for id := uint32(0); id <= c.groups.View().Shards; {
		history := setting.Promotions(c.groups.View())
		if id == 0 {
			history = c.groups.ControlPromotions()
		}
		if info, err := c.groups.Info(ctx, id); err == nil && info.Voters.Promoted(history) == "" && (id > 0 || c.groups.Barrier(ctx) == nil) {
			id++
		} else if local.Sleep(ctx, leaseWatchEvery) != nil {
			return fmt.Errorf("%w: site %s is promoted, but group %d has not elected a leader yet: see flotilla site status", local.ErrNoLeader, name, id)
		}
	}
	return nil
}

// judgePromotion promotes a site in the shards while the control group has a quorum.
func (c *Control) judgePromotion(ctx context.Context, name string) (ruling, error) {
	l, err := c.judging(ctx)
	if err != nil {
		return ruling{}, err
	}
	v := c.groups.View()
	st := c.reportSites(c.member.Survey(ctx, func(id string) bool {
		return id == c.NodeID || id == placement.Witness(v) || setting.SiteOf(v, id) == name
	}))
	if err := checkPromotion(&st, name); err != nil {
		return ruling{}, err
	}
	return ruling{}, c.commitPromotion(ctx, l, name, setting.Promotions(v).Next())
}

// commitPromotion gives an epoch of the shards to a site, and takes the other site out of their placement.
func (c *Control) commitPromotion(ctx context.Context, l *leader, name string, epoch uint64) error {
	done, err := l.takeTurn(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := l.confirm(ctx); err != nil {
		return fmt.Errorf("%w: %w", local.ErrNoLeader, err)
	}
	v := c.groups.View()
	h := setting.Promotions(v)
	if h.At(epoch) == name {
		return nil
	} else if h.Next() != epoch {
		return view.Refuse(view.CodeConflict, "site %s has just been promoted", h.Last())
	}
	cmd := command.AppendSet(nil, &command.Set{Setting: command.Setting{Key: setting.KeyPromotions, Value: h.With(name, epoch).String()}})
	for shard := uint32(1); shard <= v.Shards; shard++ {
		if stay := placement.InSite(v, v.Placement[shard], name); len(stay) > 0 {
			cmd = command.AppendPlace(cmd, &command.Place{Shard: shard, Replicas: stay})
		}
	}
	if _, err := l.commit(ctx, cmd); err != nil {
		return err
	}
	c.Log.Warn("a site was promoted: messages are stored only there until the other site has caught up",
		zap.String("event", "site.promoted"), zap.String("site", name))
	return nil
}

// failOver promotes a site when the nodes that hold a lease are no quorum of some shard. It does so only with a
// witness and failover.auto, and runs until the leadership ends.
func (c *Control) failOver(ctx context.Context, l *leader) {
	for local.Sleep(ctx, reconcileEvery) == nil {
		v := c.groups.View()
		if placement.Witness(v) == "" || !setting.FailoverAuto(v) || !hasDownReplica(v) {
			continue
		}
		s := c.member.Survey(ctx, func(id string) bool { return placement.Up(v, id) || id == placement.Witness(v) })
		// A node that is silent but holds its lease gets the rest of it.
		waits := slices.ContainsFunc(placement.FellowStores(v, []string{local.RoleStore}), func(id string) bool { return s.Reports[id].Replicas == nil })
		for _, name := range setting.Sites(v) {
			if !waits && !s.Config(0).Stretched() && len(s.WithoutQuorum()) > 0 && c.canTakeOver(ctx, s, name) {
				if err := c.commitPromotion(ctx, l, name, setting.Promotions(v).Next()); err != nil {
					c.Log.Debug("promoting a site failed, retrying", zap.String("site", name), zap.Error(err))
				}
			}
		}
		if !waits {
			_ = local.Sleep(ctx, surveyEvery)
		}
	}
}

// canTakeOver reports whether a site can be promoted, given a survey of the nodes that hold a lease. A node of the site
// that has given up its lease as unfit still votes, so it counts if the shards have no quorum even with it.
func (c *Control) canTakeOver(ctx context.Context, leased *site.Survey, name string) bool {
	promotable := func(s *site.Survey) bool {
		return !s.Config(0).Stretched() && len(s.WithoutQuorum()) > 0 && checkPromotion(new(c.reportSites(s)), name) == nil
	}
	if promotable(leased) {
		return true
	}
	v := c.groups.View()
	present := slices.ContainsFunc(slices.Collect(maps.Values(leased.Reports)), func(r site.Report) bool { return r.Site == name })
	if !present {
		return false
	}
	s := c.member.Survey(ctx, func(id string) bool {
		return leased.Reports[id].Replicas != nil || setting.SiteOf(v, id) == name && !c.Fitness().Stalled(id)
	})
	silent := func(id string) bool { return s.Reports[id].Replicas == nil } // it gets the rest of its lease
	return !slices.ContainsFunc(slices.Collect(maps.Keys(leased.Reports)), silent) && promotable(s)
}
