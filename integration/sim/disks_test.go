package sim

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestOlderDisk: the disk of a node is set back while another node, which knows nothing of what happened
// since, comes back as well. The two of them could outvote the one that has all that was acknowledged (I1).
func TestOlderDisk(t *testing.T) {
	bubble(t, 80, func(t *testing.T, o Options) {
		w := formed(t, o)
		l := NewWorkload(w)
		l.Start()
		m, away := w.nodes[0], w.nodes[2]
		old := m.disk.Clone(0, rand.New(rand.NewPCG(1, 1)))
		w.Crash(false, 0, away)
		time.Sleep(3 * time.Second)
		w.Crash(false, 0, m)
		w.setBack(m, old)
		w.Start(away)
		w.Start(m)
		w.settle(m)
		if w.refusals.Load() == 0 {
			w.Failf("I25: a disk that lacks what its node has confirmed was accepted")
		}
		w.finish(l)
		report(t, w)
	})
}

// TestOlderDiskAfterRestart: those who know have been restarted since.
func TestOlderDiskAfterRestart(t *testing.T) {
	bubble(t, 81, func(t *testing.T, o Options) {
		w := formed(t, o)
		l := NewWorkload(w)
		l.Start()
		m := w.nodes[0]
		old := m.disk.Clone(0, rand.New(rand.NewPCG(1, 1)))
		time.Sleep(3 * time.Second)
		w.Crash(false, 0, m)
		w.setBack(m, old)
		time.Sleep(6 * time.Second)
		w.Crash(true, 0, w.nodes[1:]...)
		for _, n := range w.nodes {
			w.Start(n)
		}
		w.settle(m)
		if w.refusals.Load() == 0 {
			w.Failf("I25: a disk that lacks what its node has confirmed was accepted")
		}
		w.finish(l)
		report(t, w)
	})
}

// TestCopyBesideOriginal: a copy that lacks nothing is started beside its original. The original serves on as
// if nothing had happened, and the copy takes its place once it is gone.
func TestCopyBesideOriginal(t *testing.T) {
	bubble(t, 82, func(t *testing.T, o Options) {
		w := formed(t, o)
		m := w.nodes[0]
		incarnation := func() uint64 {
			for _, n := range w.nodes[1].node.Status(t.Context()).Nodes {
				if n.ID == m.id {
					return n.Incarnation
				}
			}
			return 0
		}
		before := incarnation()
		c := w.copyOf(m, m.disk.Clone(0, rand.New(rand.NewPCG(1, 1))))
		w.Start(c)
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if err := w.ready(); err != nil {
				w.Failf("I27: beside a copy of %s: %v", m.id, err)
			}
		}
		if now := incarnation(); now != before {
			w.Failf("I9: %s was incarnation %d, and is %d since a copy runs beside it", m.id, before, now)
		}
		reasons := w.nodes[1].node.Status(t.Context()).Reasons
		if len(reasons) != 1 {
			t.Errorf("the status says %q, not that there are two processes", reasons)
		}
		w.Crash(false, 0, m)
		if err := w.until(readyLimit, func() error { return w.missing(c) }); err != nil && !c.shutOut.Load() {
			w.Failf("I27: nobody takes the place of the original: %v", err)
		}
		m.doubted.Store(true) // if the copy was let in, the disk of the original is the older one now
		w.endCopy(m, c)
		w.Close(true)
		report(t, w)
	})
}

// TestNewAddress: a node comes up at another address, and then all do.
func TestNewAddress(t *testing.T) {
	bubble(t, 83, func(t *testing.T, o Options) {
		w := formed(t, o)
		var hosts []string
		for i, m := range w.nodes {
			if i == 0 {
				w.Stop(m)
				m.host = "first"
				w.Start(m)
				if err := w.WaitReady(); err != nil {
					w.Failf("I27: one node has a new address: %v", err)
				}
			}
			hosts = append(hosts, "moved-"+m.id)
		}
		for i, m := range w.nodes {
			w.Stop(m)
			m.host = hosts[i]
		}
		w.Hub.SetName("peers", hosts...) // --join is given anew
		for _, m := range w.nodes {
			w.Start(m)
		}
		if err := w.WaitReady(); err != nil {
			w.Failf("I27: all nodes have new addresses: %v", err)
		}
		w.Close(true)
		report(t, w)
	})
}
