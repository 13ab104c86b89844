package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The guards refuse a change that would leave a group without a healthy majority. They give the reason, and
// nothing overrides them. They do not count on a node that is unfit or has not caught up. The reconciler checks
// again before each step.

// voterSet counts the voters of a shard in which a given node votes.
type voterSet struct {
	voters, running int
	others          int  // dependable voters beside that node
	unknown         bool // the leader has not responded
}

// surveyShardsOf returns the members of the shards that are placed on a node. It retries for long enough to outlast
// an election, and leaves out the shards whose leaders have still not responded.
func (c *Control) surveyShardsOf(ctx context.Context, v *state.ControlView, id string) map[uint32][]group.Member {
	members, missing := map[uint32][]group.Member{}, &state.ControlView{Placement: maps.Clone(v.Placement)}
	ctx, cancel := context.WithTimeout(ctx, decideWait)
	defer cancel()
	for pause := time.Duration(0); ; pause = reconcileEvery {
		maps.DeleteFunc(missing.Placement, func(shard uint32, nodes []string) bool {
			return members[shard] != nil || !slices.Contains(nodes, id)
		})
		if len(missing.Placement) == 0 || local.Sleep(ctx, pause) != nil {
			return members
		}
		maps.Copy(members, c.survey(ctx, missing))
	}
}

// quorums returns the counts for each shard in which a node votes. If a leader does not respond, all the placed
// replicas of its shard count as voters, and none as caught up.
func (c *Control) quorums(ctx context.Context, v *state.ControlView, id string) map[uint32]voterSet {
	v = placement.Without(v, v.Pending())
	members, out := c.surveyShardsOf(ctx, v, id), map[uint32]voterSet{}
	for shard, nodes := range v.Placement {
		q, votes := voterSet{unknown: members[shard] == nil}, false
		for _, node := range nodes {
			m := group.Member{ID: node, Voter: members[shard] == nil}
			if i := slices.IndexFunc(members[shard], func(m group.Member) bool { return m.ID == node }); i >= 0 {
				m = members[shard][i]
			}
			if !m.Voter && !placement.Up(v, node) {
				continue // its move will be abandoned
			}
			m.Voter = true // a running target is promoted before anything else changes
			q.voters, votes = q.voters+1, votes || node == id
			if c.running(v, node) {
				q.running++
			}
			if node != id && !q.unknown && c.groups.Dependable(v, m) {
				q.others++
			}
		}
		if votes {
			out[shard] = q
		}
	}
	return out
}

// running reports whether a node takes part in Raft. A node that is out of service has no lease, but still votes.
func (c *Control) running(v *state.ControlView, id string) bool {
	return placement.Up(v, id) || !c.Fitness().Fit(id)
}

// guardLeaders refuses to empty a node of leaderships when nobody else can lead.
func (c *Control) guardLeaders(ctx context.Context, v *state.ControlView, id string) error {
	var stuck []string
	for shard, q := range c.quorums(ctx, v, id) {
		if q.others == 0 || q.others < q.voters/2 {
			stuck = append(stuck, fmt.Sprint(shard))
		}
	}
	if len(stuck) == 0 {
		return nil
	}
	sort.Strings(stuck)
	return view.Refuse(view.CodeQuorumAtRisk, "no other replica could lead group %s: start the other nodes, or add one, before you drain %s", strings.Join(stuck, ", "), id)
}

// guardRemoval refuses a removal that would cost a majority. It warns if the removal only weakens the
// cluster.
func (c *Control) guardRemoval(ctx context.Context, v *state.ControlView, id string) (warnings []string, err error) {
	p := c.placer(v)
	left, counts := 0, p.Counts()
	for other := range v.Nodes {
		if other != id && p.Hosts(other) && (!p.Full[other] || counts[other] > 0) {
			left++
		}
	}
	if placement.HasRole(v.Nodes[id].Roles, local.RoleStore) && left == 0 {
		return nil, view.Refuse(view.CodeQuorumAtRisk, "node %s is the last store node that is up and ready: add a node (flotilla start --join) before you remove it", id)
	}
	var risky []string
	for shard, q := range c.quorums(ctx, v, id) {
		// The change needs a majority of the present voters. The remaining group needs a majority too.
		if q.running < q.voters/2+1 || q.others < (q.voters-1)/2+1 && !spare(p, v.Placement[shard]) {
			risky = append(risky, fmt.Sprintf("%d (%d of %d replicas are up, and %d of the others are fit and known to have caught up)", shard, q.running, q.voters, q.others))
		} else if q.unknown {
			risky = append(risky, fmt.Sprintf("%d (its leader has not responded)", shard))
		}
	}
	if len(risky) > 0 {
		sort.Strings(risky)
		return nil, view.Refuse(view.CodeQuorumAtRisk, "without node %s there is no healthy majority in group %s: bring the other nodes back, or add one, and try again", id, strings.Join(risky, ", "))
	}
	if err := c.guardControl(v, id); err != nil {
		return nil, err
	}
	if err := guardHold(v, id); err != nil {
		return nil, err
	}
	if placement.HasRole(v.Nodes[id].Roles, local.RoleStore) && left < int(v.Replicas) && setting.Sites(v) == nil {
		warnings = append(warnings, fmt.Sprintf("only %d nodes remain for %d replicas per shard: until a node joins, each shard has %d", left, v.Replicas, left))
	}
	return warnings, nil
}

// spare reports whether a fit node outside nodes could take a replica.
func spare(p *placement.Placer, nodes []string) bool {
	for id := range p.View.Nodes {
		if p.Hosts(id) && !p.Avoid[id] && !slices.Contains(nodes, id) {
			return true
		}
	}
	return false
}

// guardControl refuses a removal unless most voters of the control group are up, both before and after it.
func (c *Control) guardControl(v *state.ControlView, id string) error {
	g := c.groups.Group(0)
	if g == nil {
		return local.ErrNoLeader
	}
	voting := map[string]bool{}
	for _, m := range g.Members() {
		if m.Voter {
			voting[m.ID] = true
		}
	}
	if healthy := countNodes(voting, func(id string) bool { return c.running(v, id) }); healthy < len(voting)/2+1 {
		return view.Refuse(view.CodeQuorumAtRisk, "%d of %d voters of the control group are up: bring nodes back before you remove %s", healthy, len(voting), id)
	}
	left := placement.Voters(whileRemoving(v, id), voting)
	stays := func(id string) bool { return placement.Up(v, id) && c.Fitness().Fit(id) && !c.groups.Stopping(v, id) }
	if healthy := countNodes(left, stays); healthy < len(left)/2+1 {
		return view.Refuse(view.CodeQuorumAtRisk, "without node %s only %d of %d voters of the control group would be up and fit: bring the other nodes back, or remove those that are down first", id, healthy, len(left))
	}
	return nil
}

func countNodes(nodes map[string]bool, is func(id string) bool) (n int) {
	for id := range nodes {
		if is(id) {
			n++
		}
	}
	return n
}

// whileRemoving returns a copy of v in which the removal of a node has begun.
func whileRemoving(v *state.ControlView, id string) *state.ControlView {
	after, leaving := *v, *v.Nodes[id]
	leaving.State = command.NodeRemoving
	after.Nodes = maps.Clone(v.Nodes)
	after.Nodes[id] = &leaving
	return &after
}

// zoneWarnings warns if a removal costs the tolerance of a zone's loss, or if the zones keep replicas from the
// replacement that the operator named in with.
func zoneWarnings(v *state.ControlView, id, with string) (warnings []string) {
	if setting.Sites(v) != nil {
		return nil // see guardSites
	}
	after, passedOver := maps.Clone(v.Placement), 0
	for _, m := range (&placement.Placer{View: whileRemoving(v, id), Prefer: with}).Plan() {
		if m.Add != "" && with != "" && slices.Contains(m.Replicas, id) && !slices.Contains(m.Replicas, with) {
			passedOver++
		}
		after[m.Shard] = m.Replicas
	}
	if passedOver > 0 {
		warnings = append(warnings, fmt.Sprintf("%d replicas move to nodes other than %s, to keep their shards in more zones", passedOver, with))
	}
	for shard, nodes := range after {
		if v.Nodes[id].Zone != "" && placement.SurvivesZoneLoss(v, v.Placement[shard]) && !placement.SurvivesZoneLoss(v, nodes) {
			return append(warnings, fmt.Sprintf("without node %s the cluster no longer survives the loss of a zone: add a store node in zone %s", id, v.Nodes[id].Zone))
		}
	}
	return warnings
}
