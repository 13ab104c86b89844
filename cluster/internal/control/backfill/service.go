package backfill

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/control"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/stream"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Service starts and cancels backfills on any node, and runs them on the control leader. It also feeds the consumer
// groups of the shards that this node leads.
type Service struct {
	Groups   *group.Set
	Control  *control.Control
	Limits   *limit.Guard
	Payloads *payload.Carrier
	Streams  *stream.Reader
	// FindQueue returns the current state and the number of a shared subscription's partition, or view.ErrNotFound.
	FindQueue func(ctx context.Context, tenant, key string) (view.Share, uint64, error)

	feeders feeders

	// These belong to the caller of Follow.
	followed *state.ControlView
	workers  map[string]context.CancelFunc
}

// Follow starts and stops workers and feeders. Only one goroutine may call it.
func (s *Service) Follow() {
	s.followGroups()
	v := s.Groups.View()
	if v.Settings[keyNewest] == "" || !s.Control.Leads() {
		v = nil
	}
	if v == s.followed {
		return
	}
	var records []*Record
	if s.followed = v; v != nil {
		records = Records(v)
	}
	old := s.workers
	s.workers = map[string]context.CancelFunc{}
	for _, r := range records {
		if r.State != running {
			continue
		}
		if s.workers[r.ID] = old[r.ID]; old[r.ID] == nil {
			ctx, stop := context.WithCancel(s.Groups.Ctx)
			s.workers[r.ID] = stop
			w := newWorker(s, r)
			s.Groups.Go(func() { w.run(ctx) })
		}
		delete(old, r.ID)
	}
	for _, stop := range old {
		stop()
	}
}

// Cancel stops a backfill of any tenant, unless it has finished. Messages that are queued or in flight stay.
func (s *Service) Cancel(ctx context.Context, id string) (*Record, error) {
	return s.update(ctx, id, func(r *Record) { r.State = cancelled })
}
