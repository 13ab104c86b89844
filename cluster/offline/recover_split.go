package offline

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// The surviving replicas of the control group, a parent and its child may each be at another step of a split.
// A split counts if any of them has seen its commit or a Cut, because clients may have been served by either
// half since then. The recovery cuts both halves where they stand. It aborts any other split.

// survivingSplits has the split status of each shard's chosen replica, starting with shard 1. The status of a
// lost shard is zero.
type survivingSplits []state.SplitStatus

func (s survivingSplits) of(shard uint32) state.SplitStatus {
	if int(shard) > len(s) {
		return state.SplitStatus{}
	}
	return s[shard-1]
}

// cutAt returns the generation to which a shard was last cut, or 0.
func (s survivingSplits) cutAt(shard uint32) uint32 {
	if st := s.of(shard); !st.Phase.Child() {
		return st.Generation
	}
	return 0
}

// slotMap returns v with the splits that the shards know of and the control group does not.
func (s survivingSplits) slotMap(v *state.ControlView) (*state.ControlView, error) {
	for parent := s.nextParent(v); parent != 0; parent = s.nextParent(v) {
		next := v.NextSplit(parent)
		if next.To-next.From < 2 {
			break
		}
		v = v.AfterSplit(&next)
	}
	for id := uint32(1); int(id) <= len(s); id++ {
		r, have := v.Range(id), s.of(id).Slots
		if id > v.Shards+1 || s.cutAt(id) > r.Generation || s.cutAt(id) > 0 && !(have.Contains(r.From) && have.Contains(r.To-1)) {
			return nil, fmt.Errorf("%w: shard %d comes from a split of which these nodes have no other trace: "+
				"add the data directory of a more recent node, or restore a backup", local.ErrIdentity, id)
		}
	}
	return v, nil
}

// nextParent returns the shard whose split has created shard v.Shards+1, or 0 if no such split counts.
func (s survivingSplits) nextParent(v *state.ControlView) uint32 {
	id := v.Shards + 1
	if s.cutAt(id) > 0 {
		return v.Shard(s.of(id).Slots.From) // a shard's first slot never changes
	}
	planned := s.of(id).Parent
	if planned == 0 && v.Split != nil && v.Split.Child == id {
		planned = v.Split.Parent
	}
	found := uint32(0)
	for parent := uint32(1); parent <= v.Shards; parent++ {
		if s.cutAt(parent) > v.Generation(parent) && !s.startsAt(v.NextSplit(parent).Boundary) && (found == 0 || parent == planned) {
			found = parent
		}
	}
	if found == 0 && len(s) > int(id) { // the next group is created only after this one was cut
		return planned
	}
	return found
}

// startsAt reports whether a shard that was cut has this first slot.
func (s survivingSplits) startsAt(slot uint16) bool {
	for i := range s {
		if s.cutAt(uint32(i)+1) > 0 && s[i].Slots.From == slot {
			return true
		}
	}
	return false
}

// settle returns the commands that take a shard out of its split, and give it its range in v.
func (s survivingSplits) settle(shard uint32, v *state.ControlView) (cmds []byte) {
	have, want := s.of(shard), v.Range(shard)
	wipe := command.ShardSplit{Step: command.SplitWipe, Attempt: max(have.Attempt, v.LastAttempt, 1)}
	switch {
	case shard > v.Shards:
		return command.AppendShardSplit(nil, &wipe)
	case s.cutAt(shard) < want.Generation:
		if have.Phase.Child() && have.Parent != want.Parent { // the copy of an earlier, aborted attempt
			cmds = command.AppendShardSplit(cmds, &wipe)
		}
		return command.AppendShardSplit(cmds, &command.ShardSplit{
			Step: command.SplitCut, Force: true, Generation: want.Generation, Slots: command.SlotRange{From: want.From, To: want.To},
		})
	case have.Phase == state.Frozen:
		return command.AppendShardSplit(nil, &command.ShardSplit{Step: command.SplitThaw, Attempt: have.Attempt})
	}
	return nil
}

// settleSplits decides on the slot map and applies the decision to the loaded machines, so that the rest of
// the plan sees each session in one shard only.
func (r *Recovery) settleSplits() error {
	splits := make(survivingSplits, len(r.shards))
	for i, g := range r.shards {
		splits[i] = g.mach.Split()
	}
	before := r.view
	v, err := splits.slotMap(before)
	if err != nil {
		return err
	}
	r.view, r.remap = v, v != before || before.Split != nil
	for id := uint32(len(r.shards)) + 1; id <= v.Shards; id++ {
		if err := r.loadShard(id); err != nil {
			return err
		}
	}
	for _, g := range r.shards {
		if g.settle = splits.settle(g.id, v); g.settle == nil {
			continue
		}
		r.warnOfSplit(g, splits.of(g.id))
		entry := command.BuildEntry(nil, &command.Header{}, command.AppendBatch(nil, &command.BatchHeader{}, g.settle))
		if _, _, err := g.mach.Apply(max(g.end, g.applied)+1, entry); err != nil {
			return fmt.Errorf("group %d cannot be recovered: %w", g.id, err)
		}
		if g.id <= v.Shards && g.mach.Serves(v.Generation(g.id)) != nil {
			return fmt.Errorf("group %d cannot be recovered: it stays in its split: %+v", g.id, g.mach.Split())
		}
	}
	return nil
}

func (r *Recovery) warnOfSplit(g *recoverGroup, have state.SplitStatus) {
	parent := r.view.Parent(g.id)
	switch {
	case g.id > r.view.Shards:
		r.warn("group %d has no slots, because its split was not committed: it is emptied and kept for the next split", g.id)
	case g.chosen == nil:
	case have.Phase.Child() && have.Parent != parent, have.Phase == state.Serving && have.Generation == 0 && parent != 0:
		r.warn("group %d is LOST: its surviving replica had not loaded the copy of shard %d. It is recreated empty: all "+
			"sessions, queued messages, retained messages and shared subscriptions in slots %s are lost", g.id, parent, slotsText(r.view, g.id))
	case have.Generation < r.view.Generation(g.id):
		r.warn("group %d: its split was committed, so the recovery completes it: the shard keeps slots %s, and "+
			"deletes its copy of the other half even if that half's group is lost", g.id, slotsText(r.view, g.id))
	}
}

// remapCommands returns the commands that give the control group the recovered slot map and end its split.
func (r *Recovery) remapCommands() (cmds [][]byte) {
	v := r.view
	adopt := command.AppendAdoptShards(nil, &command.AdoptShards{Ranges: v.Ranges()})
	if r.remap {
		cmds = append(cmds, adopt)
	}
	if len(r.shards) == int(v.Shards) || v.Pending() != 0 {
		return cmds
	}
	// The control group has not heard of the spare group, and only a plan can place it.
	plan := command.PlanSplit{Replicas: []string{r.shards[v.Shards].chosen.ident.NodeID}}
	for id := uint32(1); id <= v.Shards && plan.Split.To-plan.Split.From < 2; id++ {
		plan.Split = v.NextSplit(id)
	}
	plan.Split.Attempt = v.LastAttempt + 1
	return append(cmds, command.AppendPlanSplit(nil, &plan), adopt)
}
