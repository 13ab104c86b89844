package control

import (
	"context"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// checkLayout validates changes of replicas, sites and placement.leader_zones that were derived from v. If there are
// any, it takes the leader's turn, which the caller gives back with done after the commit.
func (c *Control) checkLayout(ctx context.Context, l *leader, v *state.ControlView, values map[string]string) (done func(), err error) {
	if !slices.ContainsFunc(slices.Collect(maps.Keys(values)), setting.Layout) {
		return func() {}, nil
	}
	var unsettled error
	if values[setting.KeySites] != "" { // before the turn, because it waits for other nodes
		unsettled = c.checkGroupsForSites(ctx, v)
	}
	if done, err = l.takeTurn(ctx); err != nil {
		return nil, err
	}
	now := c.groups.View()
	switch err = placement.CheckLayout(now, values); {
	case !sameLayout(v, now):
		err = view.Refuse(view.CodeConflict, "replicas or sites has just changed, or a site was promoted: try again")
	case err != nil:
		err = view.Refuse(view.CodeConflict, "%v", err)
	case unsettled != nil:
		err = unsettled
	default:
		return done, nil
	}
	done()
	return nil, err
}

func sameLayout(a, b *state.ControlView) bool {
	return a.Replicas == b.Replicas && slices.Equal(setting.Sites(a), setting.Sites(b)) && setting.Promotions(a) == setting.Promotions(b)
}

// checkGroupsForSites refuses to turn the sites on or off unless every group can follow. A group without a quorum
// may need a promotion, which depends on the setting.
func (c *Control) checkGroupsForSites(ctx context.Context, v *state.ControlView) error {
	if reason := c.member.PromotionConflict(); reason != "" {
		return view.Refuse(view.CodeConflict, "sites cannot change: %s", reason)
	}
	groups := append([]uint32{0}, slices.Sorted(maps.Keys(placement.Without(v, placement.Stranded(v)).Placement))...)
	infos := c.groupInfos(ctx, groups)
	for _, id := range groups {
		history := setting.Promotions(v)
		if id == 0 {
			history = c.groups.ControlPromotions()
		}
		switch info, ok := infos[id]; {
		case !ok:
			return view.Refuse(view.CodeNoLeader, "sites cannot change while group %d has no leader: see flotilla site status", id)
		case info.Voters.Promoted(history) != "":
			return view.Refuse(view.CodeConflict, "sites cannot change until group %d has completed the promotion: try again", id)
		case setting.Sites(v) == nil && info.Voters.UsesSites():
			return view.Refuse(view.CodeConflict, "group %d still uses the previous sites: wait until flotilla site status says off", id)
		}
	}
	return nil
}
