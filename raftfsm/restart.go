package raftfsm

import (
	"fmt"
	"math"
	"time"

	"github.com/cockroachdb/errors/oserror"
)

// Two things keep a restart short, however long the logs are. Checkpoints bound what a node applies again, and
// the entries before a checkpoint are verified in the background.

const (
	// entryCost is what replaying an entry costs beside its data, expressed in bytes of data.
	entryCost = 512
	// checkpointInterval is the least time between two flushes for checkpoints.
	checkpointInterval = 250 * time.Millisecond
	// verifyDelay leaves the CPU to elections and reconnecting clients before older entries are verified.
	verifyDelay = 10 * time.Second
	// verifyFile exists in a group's directory while its older entries are being verified. If the node finds damage
	// and exits, the file makes the next start verify the whole log, and refuse it before any client connects.
	verifyFile = "verifying"
)

// replayDebt is what a restart would apply again in one group. Raft's FSM goroutine owns it.
type replayDebt struct {
	cost    int64 // since the last checkpoint, in bytes
	entries int   // since the last snapshot that their number has caused
}

// addReplayDebt counts an applied entry.
func (g *Group) addReplayDebt(entry []byte) {
	size := len(entry)
	if g.cfg.ReplayCost != nil {
		size = g.cfg.ReplayCost(entry)
	}
	g.replay.entries++
	if !g.cfg.Control { // the control group takes a snapshot every few megabytes anyway
		g.replay.cost += int64(size + entryCost)
		g.h.replayCost.Add(int64(size + entryCost))
	}
}

// clearReplayDebt notes that a checkpoint or a snapshot covers what was applied so far.
func (g *Group) clearReplayDebt() {
	g.h.replayCost.Add(-g.replay.cost)
	g.replay.cost = 0
}

// needsCheckpoint reports whether the node would replay too much, and this group has its share of that. An idle
// group keeps its debt, so the node's total stays below twice ReplayBytes.
func (g *Group) needsCheckpoint() bool {
	budget := int64(g.cfg.ReplayBytes)
	if g.replay.cost == 0 || g.h.replayCost.Load() < budget {
		return false
	}
	g.h.mu.Lock()
	defer g.h.mu.Unlock()
	return g.replay.cost*int64(len(g.h.groups)) >= budget
}

// checkpoint takes a snapshot that truncates nothing. A restart then begins to replay after it.
func (g *Group) checkpoint() error {
	g.checkpointing.Store(true)
	defer g.checkpointing.Store(false)
	_, err := g.snapshotKeeping(math.MaxUint32)
	return err
}

// flushInterval is how long after the node's last flush the current snapshot may begin its own. No caller waits
// for a checkpoint, so it can wait for those of other groups. A lower ReplayBytes shortens the wait in proportion.
func (g *Group) flushInterval() time.Duration {
	if !g.checkpointing.Load() {
		return 0
	}
	return checkpointInterval * time.Duration(min(g.cfg.ReplayBytes, defaultReplayBytes)) / defaultReplayBytes
}

// loadLog reads the entries that a restart needs.
func (g *Group) loadLog(dir string) error {
	g.verifyPath = g.h.fs.PathJoin(dir, verifyFile)
	if _, err := g.h.fs.Stat(g.verifyPath); !oserror.IsNotExist(err) {
		if err := g.log.Load(); err != nil {
			return err
		}
		_ = g.h.fs.Remove(g.verifyPath) // if it stays, the next start reads the whole log again
		return nil
	}
	marker, _ := g.snaps.Current()
	from, err := g.log.LoadFrom(marker)
	g.unverifiedBefore.Store(from)
	return err
}

// verifyOlder verifies the entries that loadLog has skipped, in one group of the node at a time.
func (g *Group) verifyOlder() {
	from := g.unverifiedBefore.Load()
	if from == 0 {
		return
	}
	select {
	case <-time.After(verifyDelay):
	case <-g.stop:
		return
	}
	select {
	case g.h.verifying <- struct{}{}:
		defer func() { <-g.h.verifying }()
	case <-g.stop:
		return
	}
	if f, err := g.h.fs.Create(g.verifyPath, "raftfsm"); err == nil { // a full disk must not prevent the check
		_ = f.Close() // it is empty
	}
	done, err := g.log.LoadOlder(from, g.stop)
	if err != nil {
		g.h.fst.Fail(fmt.Errorf("verify the log of group %d: %w", g.cfg.ID, err))
	}
	if g.isDead() {
		return
	}
	_ = g.h.fs.Remove(g.verifyPath) // as in loadLog
	if done {
		g.unverifiedBefore.Store(0)
	}
}
