package control

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// scheduleRound runs one round and returns its step, such as "2+d". nodes has the conditions of the nodes a, b and
// so on. In shards, a replica with "?" has no vote yet, and one with "~" lags.
func scheduleRound(s *scheduler, nodes, shards string) string {
	v := &state.ControlView{Replicas: 3, Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{}}
	fit, members := &fitness.Result{Reports: map[string]*fitness.Report{}}, map[uint32][]group.Member{}
	reports := map[string]*fitness.Report{
		"ok": {}, "leaving": {}, "short": {Space: 1}, "full": {Space: fitness.SpaceFull},
		"unfit": {Verdict: fitness.Verdict{Level: fitness.NotReady}}, "out": {Verdict: fitness.Verdict{Level: fitness.OutOfService}},
	}
	for i, is := range strings.Fields(nodes) {
		n := command.Node{ID: string(rune('a' + i)), Roles: []string{local.RoleStore}}
		v.Nodes[n.ID] = &state.NodeInfo{Node: n, Up: is != "dead" && is != "out", State: command.NodeReady}
		if is == "leaving" {
			v.Nodes[n.ID].State = command.NodeRemoving
		}
		if reports[is] != nil {
			fit.Reports[n.ID] = reports[is]
		}
	}
	for shard := range strings.SplitSeq(shards, ",") {
		v.Shards++
		for r := range strings.FieldsSeq(shard) {
			m := group.Member{ID: r[:1], Voter: r[1:] != "?"}
			if r[1:] == "~" {
				m.Behind = &raftfsm.Lag{Age: time.Minute}
			}
			v.Placement[v.Shards], members[v.Shards] = append(v.Placement[v.Shards], m.ID), append(members[v.Shards], m)
		}
	}
	p := newPlacer(v, fit)
	s.observe(p, fit.Reports)
	m, ok, _ := s.next(*p, members)
	if !ok {
		return ""
	}
	s.committed(m)
	if m.Add != "" {
		return fmt.Sprint(m.Shard, "+", m.Add)
	}
	return fmt.Sprint(m.Shard, "-", m.Drop)
}

func TestScheduleChoosesTheNextStep(t *testing.T) {
	for _, c := range []struct{ nodes, shards, want string }{
		{"ok ok ok ok", "a b c, a b c", "1+d"},
		{"ok ok ok short", "a b c, a b c", ""},
		{"ok ok ok unfit", "a b c, a b c", ""},
		{"ok ok ok unreported", "a b c, a b c", ""},
		{"ok ok short ok", "a b c", ""},
		{"ok ok out ok", "a b c", ""},
		{"ok ok short ok", "a b", "1+d"},
		{"ok ok short", "a b", "1+c"},
		{"ok ok full", "a b", ""},
		{"ok ok unreported", "a b", ""},
		{"ok ok leaving unreported", "a b c", ""},
		{"ok ok full", "a b c?", "1-c"},
		{"ok ok leaving", "a b c?", "1-c"},
		{"ok ok ok ok", "a b c?, a b", ""},
		{"ok ok dead ok", "a b c?, a b", "2+d"},
		{"ok ok unfit ok", "a b c?, a b", "2+d"},
		{"ok ok unfit", "a b c?, a b", ""},
		{"ok ok ok", "a b c~, a b", "2+c"},
		{"ok ok leaving", "a b c~", "1-c"},
		{"ok ok leaving", "a b~ c", ""},
		{"ok ok leaving dead", "a b c d?, a b c", ""},
		{"ok ok leaving out", "a b c", ""},
		{"ok ok ok out", "a b c d", ""},
		{"dead ok ok ok", "a b c d", "1-a"},
	} {
		if got := scheduleRound(&scheduler{}, c.nodes, c.shards); got != c.want {
			t.Errorf("nodes %q, shards %q: step %q, want %q", c.nodes, c.shards, got, c.want)
		}
	}
}

func TestScheduleWaitsAfterACopyFilledTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &scheduler{}
		scheduleRound(s, "ok ok full", "a b c?")
		early := scheduleRound(s, "ok ok ok", "a b")
		time.Sleep(2 * downTarget)
		if late := scheduleRound(s, "ok ok ok", "a b"); early != "" || late != "1+c" {
			t.Errorf("steps %q and %q", early, late)
		}
	})
}

func TestScheduleWaitsLongerAfterEachAbandonedMove(t *testing.T) {
	for is, wait := range map[string]time.Duration{"dead": deadTarget, "out": downTarget} {
		synctest.Test(t, func(t *testing.T) {
			s := &scheduler{}
			for attempt := range 3 {
				scheduleRound(s, "ok ok ok", "a b c?")
				time.Sleep(wait << attempt)
				early := scheduleRound(s, "ok ok "+is, "a b c?")
				time.Sleep(time.Second)
				if late := scheduleRound(s, "ok ok "+is, "a b c?"); early != "" || late != "1-c" {
					t.Errorf("%s target, attempt %d: steps %q and %q", is, attempt, early, late)
				}
			}
		})
	}
}
