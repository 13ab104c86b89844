package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// A machine can be set back to an older state, and a copy of it can be started beside it. The nodes cannot
// tell from their disks; the others can, and refuse what lacks something. The rig then does what an operator
// must: it gives the node the disk that is right. Both need the whole cluster for themselves: what they are
// refused by is the memory of others, and it takes one more fault to lose that (cluster/internal/control/member/DESIGN.md).

// refused notes that the others do not take a disk for that of the node. False: nobody has touched the disk.
func (m *machine) refused(err error) bool {
	if !m.doubted.Load() || !errors.Is(err, cluster.ErrIdentity) && !errors.Is(err, raftfsm.ErrIdentity) {
		return false
	}
	m.shutOut.Store(true)
	return true
}

// alone waits until no other episode runs, and keeps it so until release is called. False: it takes too long.
func (f *faults) alone() (release func(), ok bool) {
	if !f.w.opt.Disks {
		return nil, false
	}
	select {
	case f.w.lanes <- struct{}{}:
	case <-after(3 * time.Second): // the other lane wants the same
		return nil, false
	}
	goOn := f.w.votes.pause()
	if f.w.WaitReady() != nil {
		goOn()
		<-f.w.lanes
		return nil, false // the end of the run finds out why
	}
	return func() { goOn(); <-f.w.lanes }, true
}

// image is what a power loss now would leave of a disk.
func (f *faults) image(m *machine) *raftfsmtest.Disk {
	return m.disk.Clone(f.unsynced(), rand.New(rand.NewPCG(f.rng.Uint64(), 1)))
}

// olderDisk sets the disk of a node back to a state that it had while it ran, or was stopped. Meanwhile
// another node is away, so the third one alone knows what was confirmed.
func (f *faults) olderDisk() {
	release, ok := f.alone()
	if !ok {
		return
	}
	defer release()
	m, away := f.two()
	var old *raftfsmtest.Disk
	if f.rng.IntN(2) == 0 {
		f.w.Stop(m)
		old = f.image(m)
		f.w.Start(m)
	} else {
		old = f.image(m)
	}
	if f.w.WaitReady() != nil {
		return
	}
	f.crash(away)
	time.Sleep(2*time.Second + time.Duration(f.rng.Int64N(int64(3*time.Second)))) // the two that are left have elected leaders, and serve
	if f.rng.IntN(3) == 0 {
		f.w.Stop(m)
	} else {
		f.crash(m)
	}
	f.w.setBack(m, old)
	first, second := m, away
	if f.rng.IntN(2) == 0 {
		first, second = away, m
	}
	f.w.Start(first)
	time.Sleep(time.Duration(f.rng.Int64N(int64(500 * time.Millisecond))))
	f.w.Start(second)
	f.w.settle(m)
}

// copyBeside starts a copy of a node beside it, which may be some seconds old. Both may crash.
func (f *faults) copyBeside() {
	release, ok := f.alone()
	if !ok {
		return
	}
	defer release()
	m := f.one()
	c := f.w.copyOf(m, f.image(m))
	m.doubted.Store(true)
	time.Sleep(time.Duration(f.rng.Int64N(int64(2 * time.Second))))
	f.w.Start(c)
	for range f.rng.IntN(3) {
		time.Sleep(time.Duration(f.rng.Int64N(int64(3 * time.Second))))
		which := m
		if f.rng.IntN(2) == 0 {
			which = c
		}
		f.crash(which)
		time.Sleep(time.Duration(f.rng.Int64N(int64(3 * time.Second))))
		if !which.shutOut.Load() {
			f.w.Start(which)
		}
	}
	time.Sleep(time.Duration(f.rng.Int64N(int64(3 * time.Second))))
	f.w.endCopy(m, c)
}

// copyOf is a machine with a copy of the disk of m, which says that it is the same node.
func (w *World) copyOf(m *machine, image *raftfsmtest.Disk) *machine {
	c := &machine{id: m.id, host: m.id + "-copy", dir: m.dir, disk: image, life: make(chan struct{}, 1), place: member}
	c.disk.SetDelay(fsyncTime)
	c.doubted.Store(true)
	for _, other := range w.nodes {
		w.Hub.SetDelay(c.host, other.host, linkDelay, linkDelay)
		w.Hub.SetDelay(other.host, c.host, linkDelay, linkDelay)
	}
	w.fault("a copy of " + m.id)
	return c
}

// endCopy stops the copy of a node for good. If the others had let it in while the original was down, its
// disk is that of the node.
func (w *World) endCopy(m, c *machine) {
	w.Crash(false, 0, c)
	w.mu.Lock()
	dying := c.dying
	w.mu.Unlock()
	if dying != nil {
		<-dying
	}
	m.right = c.disk
	w.Start(m)
	w.settle(m)
}

// setBack gives a node that is down an older disk.
func (w *World) setBack(m *machine, old *raftfsmtest.Disk) {
	w.mu.Lock()
	dying := m.dying
	w.mu.Unlock()
	if dying != nil {
		<-dying
	}
	m.right = m.disk.Clone(100, rand.New(rand.NewPCG(1, 1)))
	m.disk.SetTo(old)
	m.doubted.Store(true)
	w.fault("the disk of " + m.id + " is set back")
}

// settle waits until a node is taken in, or refused: then it gets the right disk.
func (w *World) settle(m *machine) {
	_ = w.until(readyLimit, func() error { // the end of the run finds out why not
		if m.shutOut.Load() {
			return nil
		}
		return w.ready()
	})
	if m.shutOut.Load() {
		w.refusals.Add(1)
		w.Crash(false, 0, m)
		w.mu.Lock()
		dying := m.dying
		w.mu.Unlock()
		if dying != nil {
			<-dying
		}
		m.disk.SetTo(m.right)
		m.shutOut.Store(false)
		w.fault(fmt.Sprintf("%s was refused, and gets the right disk", m.id))
		w.Start(m)
		_ = w.WaitReady()
		if m.shutOut.Load() {
			w.Failf("I24: %s is refused with the disk that it had", m.id)
		}
	}
	m.doubted.Store(false)
	m.right = nil
}
