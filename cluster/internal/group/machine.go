package group

import (
	"errors"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

var (
	_ raftfsm.Machine = (*shardMachine)(nil)
	_ raftfsm.Machine = (*controlMachine)(nil)
	_ state.Store     = machineStore{}
)

// machineStore adapts a raftfsm.Store to state.Store, because neither package knows the other's types.
type machineStore struct{ raftfsm.Store }

// NewBatch implements state.Store.
func (s machineStore) NewBatch() state.Batch { return s.Store.NewBatch() }

// Get implements state.Store.
func (s machineStore) Get(key []byte) ([]byte, error) {
	v, err := s.Store.Get(key)
	if errors.Is(err, raftfsm.ErrNotFound) {
		return nil, state.ErrNotFound
	}
	return v, err
}

// shardMachine adapts a shard's state machine to raftfsm.Machine. It dispatches the effects of each entry on
// the apply goroutine, so their handlers must not block.
type shardMachine struct {
	*state.Shard
	gs       *Set
	id       uint32
	clock    *clock
	messages *messageClock
	cut      chan<- struct{} // see Replica
	swept    atomic.Int64    // when the last write-back was requested or ended, in Unix ns
	cutAt    atomic.Int64    // when the last cut was applied, in Unix ns
	// jitter is added to afterCut, in ns.
	jitter  atomic.Int64
	effects state.Effects // of the last entry; owned by the apply goroutine
}

// Load implements raftfsm.Machine. Installing a snapshot skips entries, so Load compensates for their
// effects: every session of the shard checks its queue, or is disconnected if it was taken over.
func (m *shardMachine) Load(st raftfsm.Store) error {
	if err := m.Shard.Load(machineStore{st}); err != nil {
		return err
	}
	if ms := m.Shard.Clock(); m.ClockStopped() {
		m.clock.stop(ms)
	} else if ms != 0 {
		m.clock.load(ms)
	}
	if m.gs.Phase().Serving() {
		m.gs.Go(func() { m.gs.gateway.Resume(m.id, m.Shard) })
	}
	return nil
}

// Apply implements raftfsm.Machine.
func (m *shardMachine) Apply(index, term uint64, entry []byte) (any, error) {
	wasCopy, before := m.IsCopy(), int64(0)
	if wasCopy {
		before = m.Clock()
	}
	wasStopped := m.ClockStopped()
	results, effects, err := m.Shard.Apply(index, entry)
	if err != nil {
		return nil, err
	}
	m.effects = effects
	if wasStopped || m.ClockStopped() {
		m.messages.restores.Add(1)
	}
	switch {
	case wasCopy || m.IsCopy():
		m.followParent(before)
	case m.ClockStopped():
		m.clock.stop(m.Clock())
	default:
		m.clock.observe(term, m.Shard.Clock())
	}
	if effects.Cut {
		m.postponeWriteBack()
	}
	if len(entry) < command.PartSize/2 {
		m.gs.SmallEntries.Add(1)
	}
	if !effects.Empty() {
		if m.gs.Leading(m.id) != nil {
			m.gs.observer.Applied(m.id, &effects)
		}
		m.gs.gateway.Applied(m.id, &effects)
		if l := m.gs.Leading(m.id); l != nil {
			l.applied(&effects)
		}
	}
	return results, nil
}

// followParent runs after an entry of a child that is not cut, and after its cut. The child's clock continues
// from the last entry of the parent, whatever the wall clock of its own nodes says (I12).
func (m *shardMachine) followParent(before int64) {
	if local.Planted("child-clock-wall") {
		m.clock.load(m.gs.Now())
	} else if now := m.Clock(); now != before && now != 0 {
		m.clock.load(now)
	}
	if !m.IsCopy() {
		select {
		case m.cut <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
}

// controlMachine adapts the control group's state machine to raftfsm.Machine.
type controlMachine struct {
	gs    *Set
	meter *applyMeter
	// checked is the view at the last call of membersChanged or Load. The apply goroutine owns it.
	checked *state.ControlView
}

// Applied implements raftfsm.Machine.
func (m *controlMachine) Applied() uint64 { return m.gs.ControlState.Applied() }

// WriteBack implements raftfsm.Machine.
func (m *controlMachine) WriteBack() error { return m.gs.ControlState.WriteBack() }

// DirtyBytes implements raftfsm.Machine.
func (m *controlMachine) DirtyBytes() int { return m.gs.ControlState.DirtyBytes() }

// Digest implements raftfsm.Machine.
func (m *controlMachine) Digest() (uint64, [16]byte) { return m.gs.ControlState.Digest() }

// Load implements raftfsm.Machine.
func (m *controlMachine) Load(st raftfsm.Store) error {
	err := m.gs.ControlState.Load(machineStore{st})
	m.checked = m.gs.View()
	m.gs.observer.ControlLoaded(m.checked)
	return err
}

// Apply implements raftfsm.Machine.
func (m *controlMachine) Apply(index, _ uint64, entry []byte) (any, error) {
	before := m.gs.ControlState.View()
	kind, began := m.meter.beginEntry(entry)
	results, err := m.gs.ControlState.Apply(index, entry)
	m.meter.End(kind, began)
	if err != nil {
		return nil, err
	}
	if after := m.gs.ControlState.View(); after != before {
		m.gs.observer.ControlChanged(before, after)
		select {
		case m.gs.changed <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
	return results, nil
}
