package raftfsm

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// TestSlowStorageIsLogged: the runbook "The disk is slow" sends people to these lines.
func TestSlowStorageIsLogged(t *testing.T) {
	core, logs := observer.New(zapcore.InfoLevel)
	h := &Host{lg: zap.New(core), fs: &store.DeadFS{FS: vfs.NewMem()}}
	h.metrics = newHostMetrics(h)
	g := &Group{h: h, lg: h.lg, metrics: h.metrics.group(1)}
	for _, took := range []time.Duration{slowAfter - 1, slowAfter} {
		h.observeFsync("raft/"+logDir+"/000004.log", took)
		h.observeFsync("elsewhere/file", took)
		g.batchApplied(3, took)
	}
	var got []string
	for _, l := range logs.All() {
		m := l.ContextMap()
		got = append(got, fmt.Sprint(m["event"], " ", m["took"]))
	}
	if want := []string{"raft.slow_fsync 100ms", "raft.slow_apply 100ms"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
