package checker

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"time"
)

// watchedContext calls started when Watch waits for it, which is after Watch has read the clock.
type watchedContext struct {
	context.Context
	started func()
}

func (c watchedContext) Done() <-chan struct{} {
	c.started()
	return c.Context.Done()
}

// TestWatch stops this very process for a while: the history says when, and that it was nobody else.
func TestWatch(t *testing.T) {
	rec := NewRecorder()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	started := make(chan struct{})
	wg.Go(func() { rec.Watch(watchedContext{ctx, sync.OnceFunc(func() { close(started) })}) })
	<-started
	from := rec.Now()
	pid := os.Getpid()
	if out, err := exec.Command("sh", "-c", fmt.Sprintf("kill -STOP %d; sleep 1.5; kill -CONT %d", pid, pid)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for began := time.Now(); rec.Len() == 0 && time.Since(began) < time.Minute; {
		runtime.Gosched()
	}
	cancel()
	wg.Wait()
	events := rec.Events()
	if len(events) != 1 || events[0].Kind != Frozen || events[0].End-events[0].T < int64(freeze) || events[0].End < from {
		t.Errorf("a process that did not run for 1.5 s: %+v", events)
	}
}
