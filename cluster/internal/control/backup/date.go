package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// medianDate returns the lower and the upper median of the wall clocks of the running nodes, in unix ms. A
// backup takes the upper one and a restore the lower one, so that in doubt the backup seems younger (I12).
func (bm *Manager) medianDate(ctx context.Context) (lower, upper int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, max(time.Second, bm.Cfg.Raft.Heartbeat))
	defer cancel()
	others := group.GatewaysUp(bm.groups.View())
	delete(others, bm.NodeID)
	answers := make(chan int64, len(others))
	for id := range others {
		go func() { answers <- bm.dateOf(ctx, id) }()
	}
	dates := []int64{bm.Now()}
	for range others {
		if ms := <-answers; ms != 0 {
			dates = append(dates, ms)
		}
	}
	return medians(dates, len(others)+1)
}

// medians bounds the median of the clocks of all nodes, whatever those that have not answered would say.
func medians(dates []int64, nodes int) (lower, upper int64, err error) {
	if len(dates) <= nodes/2 {
		return 0, 0, fmt.Errorf("%w: only %d of %d nodes have reported their time", local.ErrNoLeader, len(dates), nodes)
	}
	slices.Sort(dates)
	return dates[len(dates)-1-nodes/2], dates[nodes/2], nil
}

// dateOf returns the wall clock of another node in unix ms, or 0 if the node does not tell it.
func (bm *Manager) dateOf(ctx context.Context, node string) int64 {
	raw, err := bm.peers.Remote(ctx, node, wire.AskSys, nil)
	if err != nil {
		return 0
	}
	sample, err := ask.Decode[struct {
		NowMS int64 `json:"now_ms"`
	}](raw)
	if err != nil {
		return 0
	}
	return sample.NowMS
}

// setDates gives a load command the times from which the shard computes its clock.
func (bm *Manager) setDates(ctx context.Context, c *command.Restore, h *raftfsm.BackupHeader, g *raftfsm.BackupGroup) (err error) {
	if local.Planted("restore-jumps-clock") {
		return nil
	}
	c.At, _, err = bm.medianDate(ctx)
	// An older backup has only the date of one node. If the shard's clock was ahead of it, that date may be wrong.
	c.BackupAt, c.BackupClock = cmp.Or(h.MedianDateMS, max(h.CreatedAt.UnixMilli(), g.ClockMS)), g.ClockMS
	return err
}
