package backfill

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// recordPrefix is followed by the ID of a backfill.
	recordPrefix = setting.BackfillPrefix + "record."
	// keyNewest holds the ID of the last backfill. Each start swaps it, so concurrent starts cannot exceed a limit.
	keyNewest = setting.BackfillPrefix + "newest"

	running, done, failed, cancelled = "running", "done", "failed", "cancelled"
)

// Record is the stored state of a backfill.
type Record struct {
	view.Backfill
	Tenant      string `json:"tenant"`
	StreamID    uint64 `json:"stream_id"`
	QueueNumber uint64 `json:"queue_number"`
	Queues      int    `json:"queues"`
	Spans       []span `json:"spans,omitempty"`
}

// span has the offsets that remain to be read in a partition of the stream.
type span struct {
	Key      string `json:"key"`
	Timeline uint32 `json:"timeline,omitempty"`
	Next     uint64 `json:"next"`
	End      uint64 `json:"end"`
	// Oldest says that the range starts at the partition's oldest message, and that nothing was read yet.
	Oldest bool `json:"oldest,omitempty"`
}

func (r *Record) queue() string { return router.JoinShare(r.Share, r.Filter) }

func (r *Record) includes(m *command.Message) bool {
	return (r.From == nil || m.PublishedAt >= r.From.UnixMilli()) &&
		(r.To == nil || time.UnixMilli(m.PublishedAt).Before(*r.To)) && router.Matches(r.Filter, m.Topic)
}

// Records returns the backfills of all tenants, newest first.
func Records(v *state.ControlView) (all []*Record) {
	for key, value := range v.Settings {
		if strings.HasPrefix(key, recordPrefix) {
			if r := new(Record); json.Unmarshal([]byte(value), r) == nil {
				all = append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b *Record) int { return strings.Compare(b.ID, a.ID) })
	return all
}

// Find returns a backfill of any tenant, or view.ErrNotFound.
func Find(v *state.ControlView, id string) (*Record, error) {
	value, r := v.Settings[recordPrefix+id], new(Record)
	if value == "" {
		return nil, fmt.Errorf("backfill %s: %w", id, view.ErrNotFound)
	}
	return r, json.Unmarshal([]byte(value), r)
}

// store commits a record and further settings, unless the setting guard has changed since v.
func (s *Service) store(ctx context.Context, v *state.ControlView, guard string, r *Record, more ...command.Setting) (bool, error) {
	r.UpdatedAt = time.UnixMilli(s.Groups.Now()).UTC()
	value, err := json.Marshal(r)
	if err != nil {
		return false, err
	}
	more = append(more, command.Setting{Key: recordPrefix + r.ID, Value: string(value)})
	return s.Control.SwapRecords(ctx, command.Setting{Key: guard, Value: v.Settings[guard]}, more...)
}

// update changes a backfill if it is still running, and returns what is stored afterwards.
func (s *Service) update(ctx context.Context, id string, change func(*Record)) (*Record, error) {
	for {
		if err := s.Groups.Barrier(ctx); err != nil {
			return nil, err
		}
		v := s.Groups.View()
		r, err := Find(v, id)
		if err != nil || r.State != running {
			return r, err
		}
		if change(r); r.State != running {
			r.Waiting, r.Spans = "", nil
		}
		if ok, err := s.store(ctx, v, recordPrefix+id, r); ok || err != nil {
			return r, err
		}
	}
}
