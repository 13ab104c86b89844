package split

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// idleEvery and busyEvery are how often the driver looks for a leadership that needs a step, without and
	// with a split in progress. A change of the control view wakes it immediately.
	idleEvery, busyEvery = time.Second, 50 * time.Millisecond
	// retryAfter is the pause before a request is repeated.
	retryAfter = 20 * time.Millisecond
	// abortTimeout bounds one request to abort.
	abortTimeout = time.Second
)

// Decider records the outcome of an attempt in the control group. A nil error means that the attempt is
// decided, although the other outcome may have come first. The driver acts only on the control view.
type Decider interface {
	CommitSplit(ctx context.Context, attempt uint64) error
	AbortSplit(ctx context.Context, attempt uint64, reason string) error
}

// Driver takes the steps of a split for the groups that this node leads.
type Driver struct {
	peers   *ask.Peers
	groups  *group.Set
	decider Decider
	wake    chan struct{} // capacity 1

	mu       sync.Mutex
	busy     map[uint32]bool // groups that have a goroutine
	progress Progress        // of the last attempt that this process began
	failure  error           // why that attempt ended, if it was not committed
	cancel   func()          // ends that attempt; nil unless it is running
}

// New returns a Driver. It does nothing until Run.
func New(peers *ask.Peers, groups *group.Set, decider Decider) *Driver {
	return &Driver{peers: peers, groups: groups, decider: decider, wake: make(chan struct{}, 1), busy: map[uint32]bool{}}
}

// Wake tells the driver that the control view has changed. It does not block.
func (d *Driver) Wake() {
	select {
	case d.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Run drives splits until the node stops.
func (d *Driver) Run() {
	timer := time.NewTimer(idleEvery)
	defer timer.Stop()
	for {
		v := d.groups.View()
		if v.LastAttempt != 0 {
			d.dispatch(v)
		}
		if v.Split != nil {
			timer.Reset(busyEvery)
		} else {
			timer.Reset(idleEvery)
		}
		select {
		case <-d.groups.Ctx.Done():
			return
		case <-d.wake:
		case <-timer.C:
		}
	}
}

// dispatch starts a goroutine for each group that may need a step. It takes no lock of a state machine, so the
// cut of one half does not delay that of the other.
func (d *Driver) dispatch(v *state.ControlView) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// The view may have the decision before the reply has arrived, or the reply may be lost.
	if d.cancel != nil && v.LastAttempt >= d.progress.Attempt && !undecided(v, d.progress.Attempt) {
		d.cancel()
	}
	for _, r := range d.groups.Replicas() {
		t := r.Tenure()
		if t == nil || d.busy[r.ID] {
			continue
		}
		if s := v.Split; s != nil && s.Parent == r.ID || r.State.Serves(v.Generation(r.ID)) != nil {
			d.busy[r.ID] = true
			d.groups.Go(func() { d.tend(t) })
		}
	}
}

// tend takes steps until the group agrees with the newest view. The next dispatch repeats a step that failed.
func (d *Driver) tend(t *group.Tenure) {
	var v *state.ControlView
	for v != d.groups.View() && t.Ctx.Err() == nil {
		v = d.groups.View()
		d.step(t, v)
	}
	d.mu.Lock()
	delete(d.busy, t.ID)
	d.mu.Unlock()
	if v != d.groups.View() && t.Ctx.Err() == nil {
		d.Wake() // dispatch skipped this group for the newer view
	}
}

// action is the next step of a group's leader.
type action int

const (
	nothing action = iota
	copyOut
	abort
	cut
	thaw
	wipe
)

// nextAction compares a shard with a view. The view may be old, because every action follows from a decision
// that is final, or is only a request to the control group.
func nextAction(v *state.ControlView, shard uint32, st *state.SplitStatus) action {
	s := v.Split
	// A committed attempt raises the generation in the view, so any other attempt that is over was aborted.
	aborted := v.LastAttempt >= st.Attempt && (s == nil || s.Attempt != st.Attempt || s.Phase == command.SplitAborted)
	switch {
	case v.Generation(shard) > st.Generation:
		return cut
	case st.Phase == state.Wiped:
		return nothing
	case st.Phase.Child() && aborted:
		return wipe
	case st.Phase == state.Frozen && aborted:
		return thaw
	case st.Phase == state.Frozen:
		return abort
	case s != nil && s.Phase == command.SplitCopying && s.Parent == shard && s.Generation == st.Generation+1:
		return copyOut
	}
	return nothing
}

func (d *Driver) step(t *group.Tenure, v *state.ControlView) {
	st := t.State.Split()
	switch nextAction(v, t.ID, &st) {
	case copyOut:
		d.attempt(t, *v.Split)
	case abort:
		d.abort(t, st.Attempt)
	case cut:
		r := v.Range(t.ID)
		d.commit(t, "cut", &command.ShardSplit{
			Step: command.SplitCut, Attempt: st.Attempt, Generation: r.Generation, Slots: command.SlotRange{From: r.From, To: r.To},
		})
	case thaw:
		d.commit(t, "thawed", &command.ShardSplit{Step: command.SplitThaw, Attempt: st.Attempt})
	case wipe:
		d.commit(t, "wiped", &command.ShardSplit{Step: command.SplitWipe, Attempt: st.Attempt})
	case nothing:
	}
}

// commit takes a step in a group that this node leads.
func (d *Driver) commit(t *group.Tenure, name string, c *command.ShardSplit) {
	switch code, err := t.Commit(t.Ctx, command.AppendShardSplit(nil, c)); {
	case err != nil:
		d.groups.Log.Debug("a step of a split failed, retrying", zap.Uint32("group", t.ID), zap.Error(err))
	case code == command.OK:
		d.reached(name, t.ID, c.Attempt)
	case code != command.Duplicate:
		d.groups.Log.Error("a shard rejected a step of its split", zap.Uint32("group", t.ID), zap.String("step", name),
			zap.Uint64("attempt", c.Attempt), zap.Stringer("result", code))
		_ = local.Sleep(t.Ctx, idleEvery) // limits the log; the caller checks the context
	}
}

// reached logs a step. The simulation crashes nodes at these lines.
func (d *Driver) reached(step string, shard uint32, attempt uint64) {
	d.groups.Log.Debug("split step", zap.String("step", step), zap.Uint32("group", shard), zap.Uint64("attempt", attempt))
}

// attempt runs an attempt once, and aborts it unless it was committed.
func (d *Driver) attempt(t *group.Tenure, s command.Split) {
	if d.progressNow().Attempt != s.Attempt {
		// An old view must not make this leader copy for an attempt that is over.
		if d.groups.Barrier(t.Ctx) != nil || !undecided(d.groups.View(), s.Attempt) {
			return
		}
		ctx, cancel := context.WithCancel(t.Ctx)
		defer cancel()
		d.mu.Lock()
		d.progress, d.failure, d.cancel = Progress{Attempt: s.Attempt}, nil, cancel
		d.mu.Unlock()
		err := (&attempt{Driver: d, parent: t, split: s, spool: newSpool(spoolLimit)}).run(ctx)
		if err == nil {
			_ = local.Sleep(ctx, freezeLimit) // dispatch ends this wait when the decision is in the view
		}
		d.mu.Lock()
		if d.progress.Attempt == s.Attempt {
			d.failure, d.cancel = err, nil
		}
		d.mu.Unlock()
	}
	if undecided(d.groups.View(), s.Attempt) {
		d.abort(t, s.Attempt)
	}
}

// abort asks the control group to give an attempt up. A frozen parent that cannot reach the control group
// transfers its leadership, because another replica may be able to.
func (d *Driver) abort(t *group.Tenure, attempt uint64) {
	reason := errLeaderChanged
	d.mu.Lock()
	if d.progress.Attempt == attempt && d.failure != nil {
		reason = d.failure
	}
	d.mu.Unlock()
	if local.Planted("thaw-without-abort") && t.State.Split().Phase == state.Frozen {
		d.commit(t, "thawed", &command.ShardSplit{Step: command.SplitThaw, Attempt: attempt})
	}
	ctx, cancel := context.WithTimeout(t.Ctx, abortTimeout)
	defer cancel()
	err := d.decider.AbortSplit(ctx, attempt, reason.Error())
	if err == nil || t.Ctx.Err() != nil {
		return
	}
	d.groups.Log.Debug("could not abort a split, retrying", zap.Uint32("group", t.ID), zap.Error(err))
	if to := d.groups.Successor(t.Group); to != "" && ctx.Err() != nil && t.State.Split().Phase == state.Frozen {
		_ = d.groups.Transfer(t.Ctx, t.ID, to) // if it fails, this leader asks again
	}
}

func undecided(v *state.ControlView, attempt uint64) bool {
	return v.Split != nil && v.Split.Attempt == attempt && v.Split.Phase == command.SplitCopying
}

func (d *Driver) report(p Progress) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.progress.Attempt == p.Attempt {
		d.progress = p
	}
}

func (d *Driver) progressNow() Progress {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.progress
}
