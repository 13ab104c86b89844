package event

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// controlEvents returns what changed between two states of the control group. It depends
// on nothing else and keeps a fixed order, so every node comes to the same list.
func controlEvents(before, after *state.ControlView) []view.Event {
	if !before.Formed() {
		if !after.Formed() {
			return nil
		}
		return []view.Event{{Type: "cluster.formed", Data: map[string]any{"cluster_id": after.ClusterID}}}
	}
	var out []view.Event
	for _, id := range slices.Sorted(maps.Keys(after.Nodes)) {
		out = append(out, nodeEvents(id, before.Nodes[id], after.Nodes[id])...)
	}
	out = append(out, splitEvents(before, after)...)
	for _, id := range before.Ephemerals() {
		if after.Forgotten(id) {
			out = append(out, view.Event{Type: "node.forgotten", Node: id})
		}
	}
	if h := setting.Promotions(after); h.Next() > setting.Promotions(before).Next() {
		out = append(out, view.Event{Type: "site.promoted", Data: map[string]any{"site": h.Last()}})
	}
	out = append(out, operationEvents(before, after)...)
	out = append(out, settingEvents(settingsOf(before), settingsOf(after))...)
	out = append(out, tokenEvents(before.Tokens, after.Tokens)...)
	out = append(out, keyEvents(before.APIKeys, after.APIKeys)...)
	return append(out, placementEvents(before.Placement, after.Placement)...)
}

func nodeEvents(id string, old, now *state.NodeInfo) (out []view.Event) {
	add := func(name string, data map[string]any) {
		out = append(out, view.Event{Type: name, Node: id, Data: data})
	}
	if old == nil {
		add("node.joining", map[string]any{"addr": now.ClusterAddr})
		old = &state.NodeInfo{State: now.State}
	}
	switch {
	case now.Up && now.Incarnation != old.Incarnation:
		add("node.up", map[string]any{"incarnation": now.Incarnation, "version": now.Version})
	case old.Up && !now.Up && now.State != command.NodeRemoved:
		add("node.down", map[string]any{"incarnation": now.Incarnation})
	}
	if now.State == old.State {
		return out
	}
	switch now.State {
	case command.NodeReady:
		if old.State == command.NodeJoining {
			add("node.promoted", nil)
		} else {
			add("node.ready", nil)
		}
	case command.NodeDraining, command.NodeDrained, command.NodeRemoving, command.NodeRemoved:
		add("node."+now.State.String(), nil)
	}
	return out
}

// splitEvents reports the decision on a split.
func splitEvents(before, after *state.ControlView) []view.Event {
	s := after.Split
	if s == nil || before.Split != nil && before.Split.Attempt == s.Attempt && before.Split.Phase == s.Phase {
		return nil
	}
	parent := s.Parent
	e := view.Event{Group: &parent, Data: map[string]any{"child": s.Child, "first_slot": s.Boundary, "last_slot": s.To - 1}}
	switch s.Phase {
	case command.SplitCommitted:
		e.Type = "shard.split"
	case command.SplitAborted:
		e.Type, e.Reason = "shard.split_aborted", s.Reason
	default:
		return nil
	}
	return []view.Event{e}
}

func operationEvents(before, after *state.ControlView) (out []view.Event) {
	for i := range after.Operations {
		now := &after.Operations[i]
		old, existed := before.Operation(now.ID)
		name := "operation.progress"
		switch {
		case !existed && now.State == command.OperationRunning:
			name = "operation.started"
		case now.State != old.State:
			name = "operation." + now.State.String()
		case now.Progress == old.Progress && now.Done == old.Done && now.Total == old.Total:
			continue
		}
		data := map[string]any{"kind": now.Kind, "done": now.Done, "total": now.Total}
		if now.Error != "" {
			data["error"] = now.Error
		}
		out = append(out, view.Event{Type: name, Node: now.Node, Operation: now.ID, Message: now.Progress, Data: data})
	}
	return out
}

// settingsOf returns the stored settings together with replicas.
func settingsOf(v *state.ControlView) map[string]string {
	all := map[string]string{setting.KeyReplicas: strconv.FormatUint(uint64(v.Replicas), 10)}
	maps.Copy(all, v.Settings)
	return all
}

func settingEvents(before, after map[string]string) (out []view.Event) {
	keys := map[string]bool{}
	for k := range before {
		keys[k] = true
	}
	for k := range after {
		keys[k] = true
	}
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if before[k] != after[k] && !setting.Internal(k) {
			out = append(out, view.Event{Type: "settings.changed", Data: map[string]any{"key": k, "from": before[k], "to": after[k]}})
		}
	}
	return out
}

func tokenEvents(before, after map[string]*command.JoinToken) (out []view.Event) {
	for _, id := range slices.Sorted(maps.Keys(after)) {
		data := map[string]any{"token": id, "uses": after[id].Uses}
		switch old := before[id]; {
		case old == nil:
			out = append(out, view.Event{Type: "token.created", Data: data})
		case after[id].Uses < old.Uses:
			out = append(out, view.Event{Type: "token.used", Data: data})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(before)) {
		if after[id] == nil {
			out = append(out, view.Event{Type: "token.revoked", Data: map[string]any{"token": id}})
		}
	}
	return out
}

// keyEvents tells of API keys by their ids and names, which are no secrets.
func keyEvents(before, after map[string]*command.APIKey) (out []view.Event) {
	for _, id := range slices.Sorted(maps.Keys(after)) {
		if k := after[id]; before[id] == nil {
			data := map[string]any{"key": id, "name": k.Name, "role": k.Role.String()}
			if len(k.Scopes) > 0 {
				data["scopes"] = k.Scopes
			}
			if k.ExpiresAt != 0 {
				data["expires_at"] = time.UnixMilli(k.ExpiresAt).UTC()
			}
			out = append(out, view.Event{Type: "apikey.created", Data: data})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(before)) {
		if after[id] == nil {
			out = append(out, view.Event{Type: "apikey.revoked", Data: map[string]any{"key": id, "name": before[id].Name}})
		}
	}
	return out
}

// placementEvents tells of replicas that are to be made. The leader of the
// group tells when a replica votes, and when one is gone.
func placementEvents(before, after map[uint32][]string) (out []view.Event) {
	for _, shard := range slices.Sorted(maps.Keys(after)) {
		for _, node := range after[shard] {
			if len(before[shard]) > 0 && !slices.Contains(before[shard], node) {
				out = append(out, view.Event{Type: "raft.replica_added", Node: node, Group: &shard})
			}
		}
	}
	return out
}
