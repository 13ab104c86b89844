package lane

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// sendOne adds a command to a lane that does not run, and returns its batch, sealed and taken as answered.
func sendOne(t *testing.T, l *Lane, text string) *Batch {
	t.Helper()
	if !l.TryAdd(publishOf(text)) {
		t.Fatal("the lane is full")
	}
	l.dropBuffer() // a sweep, so that the open batch behind a full one has no buffer
	b, _, _ := l.nextLocked(time.Now())
	b.applied = true
	l.retireLocked()
	return b
}

func TestBatchesShareTheirBuffer(t *testing.T) {
	l := New(1, "n1", nil, SealBatch, time.Hour, NewMetrics(nil))
	l.Reset(7, nil)
	first := sendOne(t, l, strings.Repeat("a", 20_000))
	sent := bytes.Clone(first.sealed)
	if cap(l.Open.Body) < 20_000 {
		t.Fatalf("the next batch begins with a buffer of %d bytes", cap(l.Open.Body))
	}
	if sendOne(t, l, strings.Repeat("b", 20_000)); !bytes.Equal(first.sealed, sent) {
		t.Error("the next batch has changed one that may have to be sent again")
	}
	if sendOne(t, l, strings.Repeat("d", 1<<20)); cap(l.Open.Body) > maxReusedBuffer {
		t.Errorf("the lane keeps %d bytes after a large message", cap(l.Open.Body))
	}
}

func TestQuietLaneKeepsNoBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _, stop := runLane(t, newFakeShard(1, 0), time.Hour)
		defer stop()
		kept := func() int {
			synctest.Wait()
			l.Mu.Lock()
			defer l.Mu.Unlock()
			return cap(l.Open.Body)
		}
		if !l.TryAdd(publishOf("a")) || kept() == 0 {
			t.Fatal("the lane had no buffer")
		}
		if <-time.After(2 * sweepEvery); kept() > 0 {
			t.Errorf("the lane keeps %d bytes", kept())
		}
	})
}
