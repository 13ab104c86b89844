package offline_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const sessions = 8

// recordedSplit is a node's directory from before a split, and the entries that the split has then logged.
type recordedSplit struct {
	cfg cluster.Config
	// logs has the entries of the control group, the parent and the child, and steps their descriptions.
	logs  [3][][]byte
	steps [3][]string
}

// TestRecoverAtEveryStepOfASplit_I36 recovers from one of three nodes, whose three logs each end at some step.
func TestRecoverAtEveryStepOfASplit_I36(t *testing.T) {
	t.Parallel()
	r := recordSplit(t)
	for _, c := range []struct {
		last   [3]string // the last step in each log; "" for none
		shards uint32
		lost   bool
	}{
		{[3]string{"plan", "", ""}, 1, false},
		{[3]string{"", "", "chunk"}, 1, false},
		{[3]string{"plan", "freeze", "follow"}, 1, false},
		{[3]string{"commit", "", "load"}, 2, false},
		{[3]string{"plan", "cut", "follow"}, 2, false},
		{[3]string{"", "freeze", "cut"}, 2, false},
		{[3]string{"commit", "freeze", "chunk"}, 2, true},
	} {
		clustertest.SimulateSubtest(t, strings.Join(c.last[:], ","), func(t *testing.T) {
			cfg := r.cfg
			cfg.DataDir, cfg.Logger, cfg.Network = r.directory(t, c.last), nil, clustertest.Network(t)
			if !c.lost {
				inspectSessions(t, cfg.DataDir)
			}
			plan := recoverFrom(t, cfg.DataDir)
			if warned := strings.Contains(fmt.Sprint(plan.Warnings), "LOST"); warned != c.lost {
				t.Errorf("the warnings are %q", plan.Warnings)
			}
			n, _ := clustertest.StartCounted(t, cfg)
			if v := n.Groups.View(); v.Shards != c.shards || v.Split != nil {
				t.Fatalf("%d shards and the split %+v, want %d shards", v.Shards, v.Split, c.shards)
			}
			if c.shards == 1 {
				split(t, n) // with the spare group
			}
			planned := 0
			for _, g := range plan.Groups {
				planned += g.DurableSessions
			}
			if resumed := resumeSessions(t, n); resumed != planned || resumed == 0 || (resumed < sessions) != c.lost {
				t.Errorf("%d of %d sessions were resumed, and the plan had %d", resumed, sessions, planned)
			}
		})
	}
}

func split(t *testing.T, n *cluster.Node) {
	t.Helper()
	var plan view.SplitPlan
	clustertest.WaitFor(t, time.Minute, "a split to start", func() string {
		var err error
		if plan, err = n.SplitShard(t.Context(), 1, view.SplitOptions{}); err != nil {
			return err.Error()
		}
		return ""
	})
	clustertest.WaitOperation(t, n, plan.Operation.ID, view.OperationDone)
}

func publish(t *testing.T, n *cluster.Node, payload string) {
	t.Helper()
	c := clustertest.Dial(t, n, "source", true, nil)
	defer c.Abort()
	clustertest.Publish(t, c, "news", payload, 1)
}

// resumeSessions returns how many sessions exist. Each must get its queued message and a new one.
func resumeSessions(t *testing.T, n *cluster.Node) (resumed int) {
	t.Helper()
	publish(t, n, "new")
	for i := range sessions {
		var in clustertest.Inbox
		c := clustertest.Dial(t, n, fmt.Sprint("device-", i), false, in.OnMessage)
		if c.SessionPresent() {
			resumed++
			in.WaitFor(t, "news=queued", "news=new")
		}
		c.Abort()
	}
	return resumed
}

func inspectSessions(t *testing.T, dir string) {
	t.Helper()
	in, err := offline.Inspect(dir, nil)
	must(t, err)
	defer func() { must(t, in.Close()) }()
	for i := range sessions {
		id := fmt.Sprint("device-", i)
		m, err := in.ShardFor(id, false)
		must(t, err)
		if _, _, inbox, ok, err := offline.InspectSession(m, id, 2); !ok || len(inbox) != 1 {
			t.Errorf("inspect %s: found %v, %d messages, %v", id, ok, len(inbox), err)
		}
	}
}

func recoverFrom(t *testing.T, dir string) offline.RecoverPlan {
	t.Helper()
	r, err := offline.PlanRecover(t.Context(), offline.RecoverOptions{DataDirs: []string{dir}})
	must(t, err)
	must(t, r.Apply(t.Context()))
	return r.Plan
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func recordSplit(t *testing.T) *recordedSplit {
	nodes, cfgs := clustertest.Form(t, 3, func(c *cluster.Config) { c.Settings.Shards, c.Drain.LBDelay = 1, 0 })
	for i := range sessions {
		c := clustertest.Dial(t, nodes[0], fmt.Sprint("device-", i), false, nil)
		clustertest.Subscribe(t, c, "news", 1)
		must(t, c.Disconnect(t.Context(), 0))
	}
	publish(t, nodes[0], "queued")
	clustertest.WaitFor(t, time.Minute, "n1 to have the messages", func() string {
		if st := nodes[0].Groups.Replica(1).State.Stats(); st.InboxMessages < sessions {
			return fmt.Sprintf("%+v", st)
		}
		return ""
	})
	next := nodes[0].Groups.View().NextSplit(1)
	clustertest.Stop(t, nodes[0])
	r := &recordedSplit{cfg: cfgs[0]}
	r.cfg.DataDir = t.TempDir()
	must(t, os.CopyFS(r.cfg.DataDir, os.DirFS(cfgs[0].DataDir)))

	nodes[0] = clustertest.Start(t, cfgs[0])
	clustertest.WaitReady(t, nodes[0])
	split(t, nodes[0])
	clustertest.WaitFor(t, time.Minute, "n1 to cut both halves", func() string {
		for id := uint32(1); id <= 2; id++ {
			if rep := nodes[0].Groups.Replica(id); rep == nil || rep.State.Serves(1) != nil {
				return fmt.Sprint("shard ", id)
			}
		}
		return ""
	})
	next.Attempt = nodes[0].Groups.View().LastAttempt
	for _, n := range nodes {
		clustertest.Stop(t, n)
	}
	for _, cmd := range [][]byte{
		command.AppendPlanSplit(nil, &command.PlanSplit{Split: next, Replicas: []string{"n1", "n2", "n3"}}),
		command.AppendCommitSplit(nil, &command.CommitSplit{Attempt: next.Attempt}),
	} {
		r.logs[0] = append(r.logs[0], command.BuildEntry(nil, &command.Header{}, command.AppendBatch(nil, &command.BatchHeader{}, cmd)))
	}
	r.steps[0] = []string{"plan", "commit"}
	r.readShardLogs(t, cfgs[0].DataDir)
	return r
}

// readShardLogs keeps the entries of parent and child that have a command of the split.
func (r *recordedSplit) readShardLogs(t *testing.T, dir string) {
	var indexes [3][]uint64
	in, err := offline.Inspect(dir, nil)
	must(t, err)
	for id := uint32(1); id <= 2; id++ {
		must(t, in.Log(id, 1, 0, false, func(e offline.EntryReport) bool {
			if text := fmt.Sprint(e.Batches); strings.Contains(text, "attempt") {
				indexes[id], r.steps[id] = append(indexes[id], e.Index), append(r.steps[id], text)
			}
			return true
		}))
	}
	must(t, in.Close())
	off, err := raftfsm.OpenOffline(dir, nil)
	must(t, err)
	for id := uint32(1); id <= 2; id++ {
		g, err := off.Group(id, false)
		must(t, err)
		must(t, g.Entries(1, 0, func(e *raftfsm.LogEntry) bool {
			if slices.Contains(indexes[id], e.Index) {
				r.logs[id] = append(r.logs[id], slices.Clone(e.Data))
			}
			return true
		}))
	}
	must(t, off.Close())
}

// directory copies the directory from before the split, and extends each log up to the last entry with a step.
func (r *recordedSplit) directory(t *testing.T, last [3]string) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(r.cfg.DataDir)))
	h, err := raftfsm.OpenHost(raftfsm.HostConfig{Dir: dir, NodeID: "n1", SyncInterval: -1, WatchdogTimeout: time.Hour, Fatal: func(error) {}})
	must(t, err)
	defer func() { must(t, h.Close()) }()
	members := []raftfsm.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}, {ID: "n3", Voter: true}}
	for id, step := range last {
		end := len(r.steps[id])
		for end > 0 && (step == "" || !strings.Contains(r.steps[id][end-1], step)) {
			end--
		}
		if end == 0 && step != "" {
			t.Fatalf("group %d has no step %q: %q", id, step, r.steps[id])
		}
		for _, entry := range r.logs[id][:end] {
			repair, err := h.OpenRepair(uint32(id), id == 0)
			must(t, err)
			must(t, errors.Join(repair.Adopt(members, 0, entry), repair.Close()))
		}
	}
	return dir
}
