package session

import (
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/session/internal/stats"
)

const (
	// DefaultSlowAfter is the default of Limits.SlowAfter.
	DefaultSlowAfter = 30 * time.Second
	// slowCheckEvery is how often connections with unacknowledged messages are checked. An age can be too low by
	// that much.
	slowCheckEvery = time.Second
	// idleChecks is the number of checks in a row that may find nothing in flight while the pump fetches more.
	// After that, the delay is the shard's and not the client's.
	idleChecks = 3
)

// connWatch periodically checks the connections that were added to it. A message therefore needs no
// timestamp, and an idle connection costs nothing. The timer runs only while there is such a connection.
type connWatch struct {
	every time.Duration
	visit func(*scheduler) (again bool)

	mu     sync.Mutex
	conns  []*scheduler // guarded by mu; at most one entry for each connection
	timing bool         // guarded by mu: a timer will call check, or check is running
}

// backlog is what the checks know about the unacknowledged messages of a connection. Conn.mu guards it.
type backlog struct {
	inflight stats.Ages
	// behindSince is the first of the checks in a row that found messages waiting in the inbox, in ns of
	// node.now, or 0. publishedAt is when the latest message that was sent from there was published.
	behindSince, publishedAt int64
	idle                     int
	overdue                  bool
}

func (w *connWatch) add(conns ...*scheduler) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns = append(w.conns, conns...)
	if !w.timing && len(w.conns) > 0 {
		w.timing = true
		time.AfterFunc(w.every, w.check)
	}
}

func (w *connWatch) check() {
	w.mu.Lock()
	conns := w.conns
	w.conns = nil
	w.mu.Unlock()
	conns = slices.DeleteFunc(conns, func(sc *scheduler) bool { return !w.visit(sc) })
	w.mu.Lock()
	w.timing = false
	w.mu.Unlock()
	w.add(conns...)
}

// checkBacklog updates the connection's backlog. It returns false if the connection needs no further check.
func (sc *scheduler) checkBacklog() bool {
	now := sc.now()
	sc.mu.Lock()
	defer sc.mu.Unlock()
	defer sc.countSlowLocked()
	b := sc.backlog
	waiting := sc.sender.win.Len() > 0 || !sc.local.empty()
	behind := sc.inbox.exists && (sc.inbox.due || sc.pumping)
	if sc.life.isClosing() || !waiting && (!behind || b == nil || b.idle >= idleChecks) {
		sc.watched, sc.backlog = false, nil
		return false
	}
	if b == nil {
		b = new(backlog)
		sc.backlog = b
	}
	if b.idle++; waiting {
		b.idle = 0
	}
	if !behind {
		b.behindSince = 0
	} else if b.behindSince == 0 {
		b.behindSince = now
	}
	oldest, next := sc.sender.win.Progress()
	b.inflight.Observe(now, oldest, next)
	b.overdue = sc.overdue(sc.oldestUnackedLocked(now, sc.cfg.Clock()))
	if sc.shareWindowFullLocked() && b.inflight.Oldest(now, oldest) >= slowCheckEvery {
		sc.hintOnceLocked(hintShareWindow)
	}
	return true
}

// shareWindowFullLocked reports whether a member would accept more messages than its shared subscription assigns.
func (sc *scheduler) shareWindowFullLocked() bool {
	win, most := sc.sender.win, int(sc.inbox.shareWindow)
	return sc.inbox.shared && most > 0 && win.Len() >= most && win.Free() > 0
}

// oldestUnackedLocked returns how long the oldest unacknowledged message has waited. A client with a small window
// can acknowledge promptly and still fall behind, so messages that wait for the window count, too.
func (sc *scheduler) oldestUnackedLocked(now int64, wall time.Time) (age time.Duration) {
	if !sc.local.empty() {
		age = time.Duration(now - sc.local.front().at)
	}
	b := sc.backlog
	if b == nil {
		return age
	}
	oldest, _ := sc.sender.win.Progress()
	age = max(age, b.inflight.Oldest(now, oldest))
	if b.behindSince != 0 && b.publishedAt > 0 {
		// The first term excludes the time that the client was offline, and limits the effect of clock skew.
		age = max(age, min(time.Duration(now-b.behindSince), wall.Sub(time.UnixMilli(b.publishedAt))))
	}
	return age
}

// overdue reports whether a client is slow if a message has waited that long.
func (n *node) overdue(age time.Duration) bool {
	limit := n.limits.Load().SlowAfter
	return limit > 0 && age >= limit
}

// countSlowLocked updates what this connection adds to flotilla_slow_consumers.
func (sc *scheduler) countSlowLocked() {
	sc.report.slowLocked(sc.local.slow, !sc.life.isClosing() && (sc.local.slow || sc.backlog != nil && sc.backlog.overdue))
}
