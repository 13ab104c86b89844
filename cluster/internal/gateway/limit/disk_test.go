package limit

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// replicasWith describes shard 1 on the nodes a, b, c and so on. A digit is the grade that a node reports, ? is a
// node that is up but silent, and - is one that is down.
func replicasWith(grades string) (*state.ControlView, map[string]*fitness.Report) {
	v := &state.ControlView{Nodes: map[string]*state.NodeInfo{}, Placement: map[uint32][]string{}}
	reports := map[string]*fitness.Report{}
	for i, grade := range grades {
		id := string(rune('a' + i))
		v.Nodes[id] = &state.NodeInfo{State: command.NodeReady, Up: grade != '-'}
		v.Placement[1] = append(v.Placement[1], id)
		if grade != '-' && grade != '?' {
			reports[id] = &fitness.Report{Space: fitness.Space(grade - '0')}
		}
	}
	return v, reports
}

// TestRefusalsNeedAGroupWithoutSpace runs its steps in order, because a silent node keeps its last state.
func TestRefusalsNeedAGroupWithoutSpace(t *testing.T) {
	disks := fullDisks{}
	for i, step := range []struct {
		grades string
		want   bool
	}{
		{"4??", false}, {"433", false}, {"440", true}, {"??0", true}, {"?00", false}, {"40-", true},
		{"-00", false}, {"--0", false}, {"44000", false}, {"40", true}, {"4", true},
	} {
		v, reports := replicasWith(step.grades)
		if disks.update(v, reports); disks.block(v, v.Placement[1]) != step.want {
			t.Errorf("step %d, %s: want %v", i, step.grades, step.want)
		}
	}
}

func TestRefusalsNeedSpaceInBothSites(t *testing.T) {
	for grades, want := range map[string]bool{"00044": true, "44000": true, "40040": false} {
		v, reports := replicasWith(grades)
		v.Settings = map[string]string{setting.KeySites: "x,y"}
		for i, id := range v.Placement[1] {
			v.Nodes[id].Zone = "xxxyy"[i : i+1]
		}
		disks := fullDisks{}
		if disks.update(v, reports); disks.block(v, v.Placement[1]) != want {
			t.Errorf("%s: want %v", grades, want)
		}
	}
}

func TestQueuesShrinkOnlyForAMajority(t *testing.T) {
	l := New(nil, grouptest.Formed(t), nil, nil, nil)
	l.NodeID = "a"
	for grades, steps := range map[string]int{
		"3": 3, "30": 0, "300": 0, "3??": 0, "3-0": 0, "310": 1, "34-": 3, "133": 1, "033": 0, "3300": 0, "33200": 2,
	} {
		v, reports := replicasWith(grades)
		v.Settings = map[string]string{setting.KeyInboxOverflow: "drop_oldest", setting.KeyInboxBytes: "1073741824"}
		l.squeeze.found.Store(&finding{shrink: int32(reports["a"].Space)})
		l.SetFitness(&fitness.Result{Reports: reports})
		if got, want := l.SettingsOf(v, 1).InboxMaxBytes, uint64(1<<30)>>(2*steps); got != want {
			t.Errorf("%s: the limit is %d, want %d", grades, got, want)
		}
		for _, r := range reports {
			r.Spared = r.Space
		}
		if got := l.SettingsOf(v, 1).InboxMaxBytes; len(grades) > 1 && got != 1<<30 {
			t.Errorf("%s: the limit is %d although streams fill the other disks", grades, got)
		}
	}
}
