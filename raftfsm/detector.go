package raftfsm

import (
	"sync"
	"sync/atomic"
	"time"
)

// detector is a node's failure detector. It learns from the trunk when each other node last sent a request, and
// when such a node's stream has closed. It starts an early election (election.go) in each group that follows a
// node that is silent or has lost its stream. Its suspicion is only a hint: nothing that Raft guarantees
// depends on it.
type detector struct {
	born time.Time
	wake chan struct{} // capacity 1
	stop chan struct{} // closed with the trunk

	mu    sync.Mutex
	nodes map[string]*liveness
}

// liveness is what the detector knows about one node. A node that never sent a request on the trunk has none.
type liveness struct {
	heard  atomic.Int64 // time of its last request, as a duration since detector.born
	closed atomic.Bool  // its stream closed after that request
	down   atomic.Bool  // and a new connection to it failed
}

// silenceLimit is how long a node may send nothing before its followers suspect it: three of its heartbeats. A
// leader that gets no reply for as long steps down anyway, so the limit adds no false alarms of its own.
func silenceLimit(timeout time.Duration) time.Duration {
	return timeout * (beatsPerTimeout - 1) / beatsPerTimeout
}

func newDetector() *detector {
	return &detector{born: time.Now(), wake: make(chan struct{}, 1), stop: make(chan struct{}), nodes: map[string]*liveness{}}
}

// track returns the record of a node that has just sent its first request on a stream.
func (d *detector) track(node string) *liveness {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.nodes[node]
	if l == nil {
		l = &liveness{}
		d.heardFrom(l)
		d.nodes[node] = l
		d.signal()
	}
	return l
}

func (d *detector) lookup(node string) *liveness {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.nodes[node]
}

func (d *detector) heardFrom(l *liveness) {
	l.heard.Store(int64(time.Since(d.born)))
	if l.closed.Load() {
		l.closed.Store(false)
		l.down.Store(false)
	}
}

// streamClosed notes that a stream from a node has closed. l is nil if the stream carried no request.
func (d *detector) streamClosed(l *liveness) {
	if l != nil {
		l.down.Store(false)
		l.closed.Store(true)
		d.signal()
	}
}

func (d *detector) silence(l *liveness) time.Duration {
	return time.Since(d.born) - time.Duration(l.heard.Load())
}

func (d *detector) signal() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// WatchLeaders makes the groups of this host replace a failed leader early, instead of each waiting for its own
// election timeout. It must follow OpenTrunk.
func (h *Host) WatchLeaders() {
	t := h.trunk.Load()
	t.attend(func() { h.watchLeaders(t) })
}

// watchLeaders sleeps until the first moment at which a leader's node could have been silent for too long.
func (h *Host) watchLeaders(t *trunk) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	due, beat := time.Now(), defaultHeartbeat/beatsPerTimeout
	for {
		select {
		case <-timer.C:
		case <-t.detector.wake:
		case <-t.detector.stop:
			return
		}
		// After a pause of this process every node looks silent, until its waiting requests have been read.
		paused := time.Since(due) > beat
		wait := silenceLimit(defaultHeartbeat)
		for _, g := range h.openGroups() {
			beat = g.cfg.Heartbeat / beatsPerTimeout
			if paused {
				wait = min(wait, beat)
			} else {
				wait = min(wait, g.checkLeader(t))
			}
		}
		due = time.Now().Add(wait)
		timer.Reset(wait)
	}
}

// checkLeader starts an early election if the leader's node may have failed. It returns when to check again.
func (g *Group) checkLeader(t *trunk) time.Duration {
	leader, term := g.Leader()
	l := t.detector.lookup(leader)
	if l == nil { // this replica leads, knows no leader, or follows a node without a trunk
		return silenceLimit(g.cfg.Heartbeat)
	}
	left := g.untilSuspect(l)
	if left > 0 && !l.closed.Load() {
		return left
	}
	if g.polling.CompareAndSwap(false, true) {
		t.attend(func() {
			defer g.polling.Store(false)
			g.replaceLeader(leader, term, l)
		})
	}
	return g.cfg.Heartbeat / beatsPerTimeout
}
