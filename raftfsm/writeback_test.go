package raftfsm_test

import (
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/raftfsmtest"
)

// boundedMachine fails its test if a write-back is larger than limit.
type boundedMachine struct {
	raftfsm.Machine
	t     *testing.T
	limit int
}

func (m boundedMachine) WriteBack() error {
	if n := m.DirtyBytes(); n > m.limit {
		m.t.Errorf("a write-back of %d bytes, want at most %d", n, m.limit)
	}
	return m.Machine.WriteBack()
}

func TestWriteBackExceedsItsLimitByOneEntryAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := raftfsmtest.NewCluster(t, raftfsmtest.Options{Nodes: 1, Group: func(_ int, cfg *raftfsm.GroupConfig) {
			cfg.WriteBackBytes, cfg.Machine = 8<<10, boundedMachine{cfg.Machine, t, 9 << 10}
		}})
		defer c.Close()
		fill(t, c, 1, "a", 500)
	})
}
