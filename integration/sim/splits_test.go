package sim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
)

// TestSplits plays seeds in which one shard on five nodes is split repeatedly under all faults. The variables of
// TestSeeds say which and how many.
func TestSplits(t *testing.T) {
	newSeedRun(t, 1).all(t, func(t *testing.T, o Options) *checker.Report {
		o.Nodes, o.Shards, o.GrowTo, o.LargePayloads = 5, 1, 3+int(o.Seed%4), o.Seed%3 == 2
		o.Disks, o.ClientEvents, o.UnevenDisks = true, o.Seed%4 == 1, o.Seed%5 < 3
		if o.Seed%3 == 0 {
			o.CrashVoters = 10
		}
		o.mix.streams, o.mix.commands = true, true
		w := NewWorld(t, o)
		w.Run(faultTime)
		t.Logf("splits: %d planned, %d committed, %d thawed", w.splits.count("planned"), w.splits.count("committed"), w.splits.count("thawed"))
		return report(t, w)
	})
}

// splitRun is a cluster under the usual workload, with clients that stay connected and hold a will.
type splitRun struct {
	*World
	load      *Workload
	leave     chan struct{}
	residents sync.WaitGroup
}

func newSplitRun(t *testing.T, o Options) *splitRun {
	r := &splitRun{World: formed(t, o), leave: make(chan struct{})}
	r.load = NewWorkload(r.World)
	r.load.Start()
	for i := range 2 * len(r.nodes) {
		r.reside(fmt.Sprint("resident-", i), r.nodes[i%len(r.nodes)])
	}
	return r
}

// reside connects a client that publishes until the end. Only a fault of its own node may disconnect it (I37).
// The checker finds a will that fires while its client is connected.
func (r *splitRun) reside(name string, m *machine) {
	p := r.newPublisher(name, topicName("q", 1, name), 1, 500*time.Millisecond)
	p.edit = (&mortal{client: p.client}).arm
	mc, err := p.dial(context.Background(), m.id)
	if err != nil {
		r.Failf("%s cannot connect: %v", name, err)
		return
	}
	r.residents.Go(func() {
		for ended := either(mc.Done(), r.leave); p.pause(ended, time.Millisecond, p.pace); {
			p.send(mc)
		}
		if p.settle(mc, nil); isClosed(mc.Done()) {
			if m.downAt.Load() == 0 {
				r.Failf("I37: %s was disconnected from %s", name, m.id)
			}
			p.edit = nil
			p.run(r.leave, nil)
			return
		}
		p.goodbye(mc)
		p.report()
	})
}

// grow asks for a number of shards until the cluster has accepted the request.
func (r *splitRun) grow(shards uint32) (id string) {
	if err := r.until(readyLimit, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), askLimit)
		defer cancel()
		plan, err := r.runningNodes()[0].Grow(ctx, shards, view.SplitOptions{})
		id = plan.Operation.ID
		return err
	}); err != nil {
		r.Failf("grow: %v", err)
	}
	return id
}

// await waits until an operation has a state.
func (r *splitRun) await(id, state string) {
	if err := r.until(readyLimit, func() error {
		ops := r.runningNodes()[0].Operations()
		if !slices.ContainsFunc(ops, func(o view.Operation) bool { return o.ID == id && o.State == state }) {
			return fmt.Errorf("%+v", ops)
		}
		return nil
	}); err != nil {
		r.Failf("I27: operation %s is not %s: %v", id, state, err)
	}
}

func (r *splitRun) end(t *testing.T, shards int) {
	r.wg.Wait()
	close(r.leave)
	r.residents.Wait()
	if got := r.shards(); got != shards {
		t.Errorf("the cluster has %d shards, want %d", got, shards)
	}
	r.finish(r.load)
	report(t, r.World)
}

// once calls fn the first time that a step is taken after this call.
func (r *splitRun) once(step string, fn func()) {
	var first sync.Once
	r.splits.at(func(got string) {
		if got == step {
			first.Do(fn)
		}
	})
}

// TestGrowDisconnectsNobody is I37. Each attempt is held up after its copy, so that the child has entries to
// follow.
func TestGrowDisconnectsNobody(t *testing.T) {
	bubble(t, 2, func(t *testing.T, o Options) {
		o.Nodes, o.Shards, o.LargePayloads = 4, 1, true
		r := newSplitRun(t, o)
		r.splits.at(func(step string) {
			if step == "copied" {
				time.Sleep(300 * time.Millisecond)
			}
		})
		r.await(r.grow(4), "done")
		if planned := r.splits.count("planned"); planned != 3 {
			t.Errorf("3 splits took %d attempts", planned)
		}
		r.end(t, 4)
	})
}

// TestChildFollowsItsParent is I36: clients connect after the capture, and the child must have their sessions.
func TestChildFollowsItsParent(t *testing.T) {
	bubble(t, 14, func(t *testing.T, o Options) {
		o.Shards = 1
		r := &splitRun{World: formed(t, o)}
		r.once("copied", func() {
			for _, m := range r.nodes {
				mc, err := r.newClient("late-"+m.id).dial(context.Background(), m.id)
				if err != nil {
					r.Failf("connect during the copy: %v", err)
					return
				}
				_ = mc.Close() // it never fails
			}
		})
		r.await(r.grow(2), "done")
		if planned := r.splits.count("planned"); planned != 1 {
			t.Errorf("the split took %d attempts", planned)
		}
		r.Close(false)
		report(t, r.World)
	})
}

// TestLeaderCrashesInASplit kills the leader of the control group, the parent or the child after each step. The
// split must finish by itself. A plain run takes five cases, and FLOTILLA_SCENARIOS all of them.
func TestLeaderCrashesInASplit(t *testing.T) {
	steps := []string{"planned", "begun", "copied", "loaded", "frozen", "verified", "committed", "cut"}
	plain := []int64{-1, 1, 2, -1, 1, 0, 1, -1}
	for i, step := range steps {
		for group, name := range []string{"control", "parent", "child"} {
			if int64(group) != plain[i] && os.Getenv("FLOTILLA_SCENARIOS") == "" {
				continue
			}
			t.Run(step+"/"+name, func(t *testing.T) {
				bubble(t, uint64(3*i+group), func(t *testing.T, o Options) { crashAfter(t, o, step, int64(group)) })
			})
		}
	}
}

func crashAfter(t *testing.T, o Options, step string, group int64) {
	o.Shards = 1
	r := newSplitRun(t, o)
	r.once(step, func() {
		m := r.lead.latest(group)
		if m == nil { // the child has not elected a leader yet
			m = r.nodes[0]
		}
		r.Crash(o.Seed%2 == 0, 0, m)
		r.wg.Go(func() {
			time.Sleep(time.Second)
			r.Start(m)
		})
	})
	r.await(r.grow(2), "done")
	if !r.faultSince(0) {
		t.Errorf("no node has logged the step %q", step)
	}
	r.end(t, 2)
}

// TestFrozenParentMissesTheCommit is I36: the parent's leader asks for the commit and hears nothing. It must not
// thaw, and another replica must finish the split.
func TestFrozenParentMissesTheCommit(t *testing.T) {
	bubble(t, 4, func(t *testing.T, o Options) {
		o.Shards = 1
		r := &splitRun{World: formed(t, o)}
		control := r.lead.latest(0)
		parent := r.nodes[(slices.Index(r.nodes, control)+1)%len(r.nodes)]
		r.leadFrom(parent, 1)
		r.once("verified", func() { r.Hub.Cut(control.id, parent.id) })
		r.grow(2)
		if err := r.until(10*time.Second, func() error {
			if r.splits.count("committed") == 0 || r.running(control).Groups.Replica(1).State.Generation() == 0 {
				return errors.New("the parent is not cut")
			}
			return nil
		}); err != nil {
			r.Failf("I27: %v", err)
		}
		r.Close(false)
		report(t, r.World)
	})
}

// leadFrom transfers the leadership of a group to a node.
func (w *World) leadFrom(m *machine, group uint32) {
	if err := w.until(readyLimit, func() error {
		if r := w.running(m).Groups.Replica(group); r != nil && r.Tenure() != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), askLimit)
		defer cancel()
		return errors.Join(errors.New("another node leads"), w.running(m).Groups.Transfer(ctx, group, m.id))
	}); err != nil {
		w.Failf("%s does not lead group %d: %v", m.id, group, err)
	}
}

// TestCancelledSplit cancels a split while its parent is frozen, and then splits with the group that is left.
func TestCancelledSplit(t *testing.T) {
	bubble(t, 6, func(t *testing.T, o Options) {
		o.Shards = 1
		r := newSplitRun(t, o)
		n := r.runningNodes()[0]
		r.once("frozen", func() { r.cancelRunning(n) })
		r.await(r.grow(2), "cancelled")
		if err := r.until(readyLimit, r.splits.atRest); err != nil {
			r.Failf("I36: %v", err)
		}
		if st := n.Status(t.Context()); !st.Healthy || r.shards() != 1 || r.splits.count("thawed") != 1 {
			t.Errorf("after the cancellation: %d shards, %d thaws, reasons %v", r.shards(), r.splits.count("thawed"), st.Reasons)
		}
		r.await(r.grow(2), "done")
		r.end(t, 2)
	})
}

func (w *World) cancelRunning(n *cluster.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), askLimit)
	defer cancel()
	if _, err := n.CancelOperation(ctx, n.Operations()[0].ID); err != nil {
		w.Failf("cancel: %v", err)
	}
}

// TestTimeOfAChild is I12: the child's leader has a wall clock that is ten minutes ahead, and the child must go
// on with the time of its parent.
func TestTimeOfAChild(t *testing.T) {
	bubble(t, 8, func(t *testing.T, o Options) {
		o.Shards = 1
		r := &splitRun{World: formed(t, o)}
		for _, m := range r.nodes {
			m.skew.Add(int64(maxSkew))
		}
		r.await(r.grow(2), "done")
		groups := r.runningNodes()[0].Groups
		if parent, child := groups.Replica(1), groups.Replica(2); child == nil {
			t.Error("the child has no replica")
		} else if ahead := time.Duration(child.Now()-parent.Now()) * time.Millisecond; ahead.Abs() > time.Second {
			r.Failf("I12: the child's clock is %v ahead of its parent's", ahead)
		}
		r.Close(false)
		report(t, r.World)
	})
}
