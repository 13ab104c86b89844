package sim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// TestSplitAuto: the setting grows a cluster to two shards per store node, and no further.
func TestSplitAuto(t *testing.T) {
	bubble(t, 10, func(t *testing.T, o Options) {
		o.Shards = 4
		w := formed(t, o)
		n := w.runningNodes()[0]
		if _, err := n.ChangeSettings(t.Context(), map[string]string{"split.auto": "true"}, false); err != nil {
			t.Error(err)
		}
		if err := w.until(readyLimit/2, func() error {
			if w.shards() <= 6 {
				return errors.New("not too many shards")
			}
			return nil
		}); err == nil || w.shards() != 6 {
			t.Errorf("three stores have %d shards", w.shards())
		}
		w.Close(false)
		report(t, w)
	})
}

// The cluster moves leaderships by itself, for example after a restart. A request that meets such a transfer must
// not be refused, whichever node receives it.
func TestSplitRequestDuringLeadershipTransfer(t *testing.T) {
	bubble(t, 11, func(t *testing.T, o Options) {
		w := withSpreadLeaders(t, o)
		for i := range 3 * len(w.nodes) {
			asked, successor := w.nodes[i/len(w.nodes)], w.nodes[(i+1)%len(w.nodes)]
			transferred := make(chan struct{})
			go func() {
				defer close(transferred)
				w.leadFrom(successor, 1)
			}()
			for ; !isClosed(transferred); time.Sleep(time.Millisecond) {
				if _, err := w.running(asked).SplitShard(t.Context(), 1, view.SplitOptions{DryRun: true}); err != nil {
					t.Errorf("a request to %s during the transfer to %s: %v", asked.id, successor.id, err)
					<-transferred
				}
			}
			w.leads(t, 1, successor)
		}
	})
}

// TestLeftoverGroupBlocksNoRemoval: a cancelled split has left its group on nodes 3, 4 and 5. One of them is
// removed while the group can follow, or two have failed and it cannot.
func TestLeftoverGroupBlocksNoRemoval(t *testing.T) {
	for failed := range 2 {
		bubble(t, 12, func(t *testing.T, o Options) {
			o.Nodes, o.Shards = 5, 1
			r := &splitRun{World: formed(t, o)}
			n := r.runningNodes()[0]
			r.once("loaded", func() { r.cancelRunning(n) })
			r.await(r.grow(2), "cancelled")
			leaving := r.nodes[4-failed:]
			for _, m := range leaving {
				r.move(m, gone)
				r.Crash(false, 0, m)
			}
			for _, m := range leaving {
				r.await(r.remove(m), "done")
			}
			if err := r.until(readyLimit, func() error {
				if st := n.Status(t.Context()); !st.Healthy {
					return fmt.Errorf("%v", st.Reasons)
				}
				return nil
			}); err != nil {
				t.Errorf("not healthy: %v", err)
			}
			var refusal *view.Refusal
			if failed == 0 {
				r.await(r.grow(2), "done")
			} else if _, err := n.Grow(t.Context(), 2, view.SplitOptions{}); !errors.As(err, &refusal) {
				t.Errorf("a split into a group without a quorum: %v", err)
			}
			r.Close(false)
			report(t, r.World)
		})
	}
}

// remove asks to remove a node until the cluster has accepted the request.
func (r *splitRun) remove(m *machine) (id string) {
	if err := r.until(readyLimit, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), askLimit)
		defer cancel()
		op, err := r.runningNodes()[0].RemoveNode(ctx, m.id, "", false)
		id = op.ID
		return err
	}); err != nil {
		r.Failf("remove %s: %v", m.id, err)
	}
	return id
}
