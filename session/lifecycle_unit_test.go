package session

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

type countedCloses int

func (n *countedCloses) closeLocked() { *n++ }

func newLifecycle(connack connackState) (*lifecycle, *countedCloses) {
	l, closes := &lifecycle{connack: connack}, new(countedCloses)
	l.init(new(sync.Mutex), closes)
	return l, closes
}

func TestLifecycleDecidesWhetherFinalPacketsAreWritten(t *testing.T) {
	for _, tc := range []struct {
		connack connackState
		why     cause
		written bool
	}{
		{connackNone, cause{kind: closeRejected}, true},
		{connackHeld, cause{kind: closeAdmin}, false},
		{connackQueued, cause{kind: closeAdmin}, true},
		{connackQueued, cause{kind: closeTakeover}, false},
		{connackSent, cause{kind: closeTakeover}, true},
		{connackSent, cause{kind: closeNetwork}, false},
		{connackSent, cause{kind: closeNetwork, halfClosed: true}, true},
	} {
		l, closes := newLifecycle(tc.connack)
		l.close(tc.why)
		l.close(cause{kind: closeClient}) // the first cause wins
		if l.broken == tc.written || l.closeCause() != tc.why || *closes != 1 || l.ctx.Err() == nil || l.holdsConnackLocked() {
			t.Errorf("%+v: broken %v, cause %v, %d closes", tc, l.broken, l.cause.kind, *closes)
		}
	}
}

func TestLifecycleLetsAnUnreadDisconnectPrecedeATakeover(t *testing.T) {
	l, _ := newLifecycle(connackSent)
	if l.yieldLocked(false, true) || l.isClosing() {
		t.Fatal("an idle connection has yielded")
	}
	if !l.yieldLocked(true, true) || l.cause.kind != closeTakeover {
		t.Fatal("a busy connection has not yielded")
	}
	if l.close(cause{kind: closeClient}); l.cause.kind != closeClient {
		t.Errorf("the cause is %v", l.cause.kind)
	}
}

func TestLifecycleBoundsADeferredCloseAndJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := newLifecycle(connackSent)
		start := time.Now()
		l.mu.Lock()
		l.deferCloseLocked(cause{kind: closeDrain}, time.Second)
		l.startLocked()
		l.mu.Unlock()
		time.AfterFunc(time.Minute, l.exited)
		if l.awaitEnd(); time.Since(start) != time.Second || l.closeCause().kind != closeDrain {
			t.Errorf("closed after %v as %v", time.Since(start), l.closeCause().kind)
		}
		if l.join(); time.Since(start) != time.Minute {
			t.Errorf("joined after %v", time.Since(start))
		}
	})
}

// The writer also runs before the CONNACK, for AUTH packets.
func TestLifecycleSkipsNoConnackState(t *testing.T) {
	l, _ := newLifecycle(connackNone)
	if l.advanceLocked(connackSent); l.connack != connackNone {
		t.Errorf("the CONNACK state is %d", l.connack)
	}
}
