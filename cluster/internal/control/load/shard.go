package load

import (
	"context"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

const (
	// MaxSessions is the number of sessions above which a shard should be split. A split pauses a larger
	// shard for more than a second.
	MaxSessions = 100_000
	// BusyRatio is the share of time spent in Apply from which a shard counts as busy.
	BusyRatio = 0.5
	// SplitAfter is how long a shard must be busy to count as hot. A split cannot be undone, so a burst must
	// not cause one.
	SplitAfter = 10 * time.Minute
	// ShardsPerStore is how many shards a cluster needs for each store node to balance its load.
	ShardsPerStore = 2

	// calmRatio is the busy ratio below which a shard stops counting as busy. It is lower than BusyRatio, so
	// that the alarm does not flap.
	calmRatio = 0.4
)

// Shard is the load of one shard. Nodes exchange it as JSON.
type Shard struct {
	ID       uint32 `json:"id"`
	Sessions int    `json:"sessions"`
	// Busy is the share of the last minute that the replica spent applying entries.
	Busy float64 `json:"busy"`
	// BusyFor is how long the shard has counted as busy. It starts again after a split.
	BusyFor time.Duration `json:"busy_for"`
	// Hot is nil unless one slot causes more than half of the load.
	Hot *view.HotSlot `json:"hot,omitempty"`
}

// OfShard asks the leader of a shard for its load.
func OfShard(ctx context.Context, gs *group.Set, shard uint32) (Shard, error) {
	ctx, cancel := context.WithTimeout(ctx, group.InfoTimeout)
	defer cancel()
	s, err := group.AskLeaderJSON[Shard](ctx, gs, shard, wire.AskShardLoad)
	if err != nil {
		return Shard{}, fmt.Errorf("load of shard %d: %w", shard, err)
	}
	return *s, nil
}

func (s Shard) isHot() bool { return s.BusyFor >= SplitAfter }

// SplitReason says why the shard should be split. It returns "" if it should not.
func (s Shard) SplitReason() string {
	switch {
	case s.Sessions > MaxSessions:
		return fmt.Sprintf("shard %d has %d sessions, more than %d", s.ID, s.Sessions, MaxSessions)
	case s.isHot() && s.Hot == nil:
		return s.busyText()
	}
	return ""
}

func (s Shard) busyText() string {
	return fmt.Sprintf("shard %d is %s busy and has been busy for %d minutes", s.ID, percent(s.Busy), int(s.BusyFor.Minutes()))
}

// advice tells an operator what to do about the shard. It returns "" if there is nothing to do.
func (s Shard) advice() string {
	if s.isHot() {
		return s.hotAdvice()
	}
	if reason := s.SplitReason(); reason != "" {
		return fmt.Sprintf("%s: run flotilla group split %d", reason, s.ID)
	}
	return ""
}

// hotAdvice says whether a split would relieve a hot shard.
func (s Shard) hotAdvice() string {
	h := s.Hot
	if h == nil {
		return fmt.Sprintf("%s. Its load is spread over many slots, so a split would help: run flotilla group split %d",
			s.busyText(), s.ID)
	}
	what := fmt.Sprintf("the %s %.200q", h.Kind, h.Key)
	if h.Tenant != "" {
		what += " of tenant " + h.Tenant
	}
	remedy := "spread its messages over several topics"
	switch h.Kind {
	case kindSession:
		remedy = "spread its messages over several clients"
	case kindShare:
		remedy = "partition the shared subscription, or, if it has partitions, spread its messages over more topics"
	}
	return fmt.Sprintf("%s. Slot %d with %s causes %s of its load, so a split would not help: %s",
		s.busyText(), h.Slot, what, percent(h.Share), remedy)
}

func percent(ratio float64) string { return fmt.Sprintf("%.0f%%", 100*ratio) }
