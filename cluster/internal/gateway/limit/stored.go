package limit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// Thresholds of stored state, in percent of its limit.
const (
	stateFillingAt  = 70
	stateFullAt     = 100
	stateOverfullAt = 110
	// stateStep is how far below its threshold an alarm ends, and the change after which the owners are surveyed.
	stateStep = 5
)

// dumpedRouteBytes is what each route of a replica takes in the dump that a new leader sends. It counts as stored
// state, so that a full node has the memory for a failover.
const dumpedRouteBytes = 100

// storedState limits the memory of what clients and operators have stored. checkStored owns it.
type storedState struct {
	filling, full watermark
	// own is the fitness.Stored of this node, and worst that of the fullest running node.
	own, worst atomic.Uint32
	// ofShards is what the replicas of shards add to the estimate by which requests are refused.
	ofShards atomic.Int64
	nodes    map[string]fitness.Stored
	survey   stateSurvey
}

// RefusesNewState reports whether new persistent sessions and new retained topics are refused.
func (l *Guard) RefusesNewState() bool { return l.stored.worst.Load() >= uint32(fitness.StoredFull) }

// RefusesNewSubscriptions reports whether persistent sessions are refused new subscriptions.
func (l *Guard) RefusesNewSubscriptions() bool {
	return l.stored.worst.Load() >= uint32(fitness.StoredOverfull)
}

// Overfull reports whether deduplication IDs, large wills and the subscriptions of clean sessions are refused. A cluster
// that does not grade them does not refuse them.
func (l *Guard) Overfull() bool {
	return l.RefusesNewSubscriptions() && !setting.KeepsOldAccess(l.groups.View().Settings)
}

// RefusesID reports whether a message would add a deduplication ID to a stored state that is overfull. shards have the
// streams and shared subscriptions that it matches. One without a replica here is assumed to deduplicate.
func (l *Guard) RefusesID(tenant string, m *command.Message, shards []uint32) bool {
	return l.Overfull() && state.HasPublisherID(m) && slices.ContainsFunc(shards, func(shard uint32) bool {
		r := l.groups.ServingReplica(shard)
		return r == nil || r.State.Deduplicates(tenant, m)
	})
}

// AdmitStored returns the refusal for an operator's request that adds about so many bytes to the stored state, or nil.
// It reads the control group's part anew, because an import can fill the memory between two checks.
func (l *Guard) AdmitStored(bytes int64) error {
	const remedy = "remove what is unused, or give the nodes more memory"
	limit, used := l.Ledger.Stored.Limit, l.stored.ofShards.Load()+l.groups.View().Footprint
	switch {
	case limit > 0 && used+bytes >= limit:
		return view.Refuse(view.CodeLimitExceeded, "the request would exceed the limit on stored state, which is %s on node %s, with %s in use: %s",
			mebibytes(limit), l.NodeID, mebibytes(used), remedy)
	case l.RefusesNewState():
		return view.Refuse(view.CodeLimitExceeded, "a node has reached its limit on stored state (see the alarm state_full): %s", remedy)
	}
	return nil
}

// CountRefusedSubscription counts a filter that a shard has refused because of RefusesNewSubscriptions.
func (l *Guard) CountRefusedSubscription() { l.met.refusedSubs.Inc() }

// ReportStored adds the grade of this node's stored state to a fitness report.
func (l *Guard) ReportStored(r *fitness.Report) {
	if !l.inReserve.Load() { // a paused replica would not see its state being deleted
		r.Stored = fitness.Stored(l.stored.own.Load())
	}
}

func (l *Guard) watchStored() {
	for local.Sleep(l.Ctx, tick.Until(fitness.Interval)) == nil {
		l.checkStored()
	}
}

// estimateStored returns the bytes of this node's stored state, and the part of them by which clients are refused.
func (l *Guard) estimateStored() (used, graded int64) {
	v, base, other := l.groups.View(), l.routes.Table.Footprint(), l.Ledger.Filters.Load()
	for _, r := range l.groups.Replicas() {
		base += r.State.Footprint() + int64(r.State.Stats().Routes)*dumpedRouteBytes
		other += r.State.OtherFootprint()
	}
	used = base + other + v.Footprint
	if setting.KeepsOldAccess(v.Settings) { // 0.6.0 counted no more, and an upgrade must lock nobody out
		l.stored.ofShards.Store(base)
		return used, base
	}
	l.stored.ofShards.Store(base + other)
	return used, used
}

func (l *Guard) checkStored() {
	s, limit := &l.stored, l.Ledger.Stored.Limit
	used, graded := l.estimateStored()
	l.Ledger.Stored.Set(used)
	if limit == 0 {
		l.followStored(fitness.StoredFits)
		return
	}
	percent, gradedPercent := 100*used/limit, 100*graded/limit
	if setting.KeepsOldAccess(l.groups.View().Settings) { // 0.6.0 gave half of even the smallest budget
		gradedPercent = 100 * graded / max(limit, l.Cfg.Limits.MemoryHigh/2)
	}
	s.filling.set(percent >= stateFillingAt, percent < stateFillingAt-stateStep)
	s.full.set(gradedPercent >= stateFullAt, gradedPercent < stateFullAt-stateStep)
	grade, refused := fitness.StoredFits, "new persistent sessions, retained topics, users, rules, queues and streams"
	if s.full.active.Load() {
		if grade = fitness.StoredFull; gradedPercent >= stateOverfullAt {
			grade, refused = fitness.StoredOverfull, "messages with an ID for deduplication, large wills, new subscriptions, "+refused
		}
	}
	l.followStored(grade)
	if percent < stateFillingAt-3*stateStep {
		s.survey = stateSurvey{}
	} else if change := used - s.survey.used; 100*max(change, -change) >= stateStep*limit {
		s.survey = l.surveyState(used, &s.survey)
	}
	describe := func(w *watermark, effect string) string {
		if !w.active.Load() {
			return ""
		}
		return fmt.Sprintf("stored state takes %s of memory and its limit is %s: %s %s; %s",
			mebibytes(used), mebibytes(limit), effect, refused, s.survey.advice)
	}
	l.AlarmRegistry.SetDetail(alarm.StateFilling, describe(&s.filling, "above the limit the cluster refuses"))
	l.AlarmRegistry.SetDetail(alarm.StateFull, describe(&s.full, "the cluster refuses"))
}

// followStored combines this node's grade with the reports. A node that is up but silent keeps its last grade, because
// only its link may have failed.
func (l *Guard) followStored(own fitness.Stored) {
	s, v := &l.stored, l.groups.View()
	maps.DeleteFunc(s.nodes, func(id string, _ fitness.Stored) bool { return !placement.Up(v, id) })
	for id, r := range l.Fitness().Reports {
		s.nodes[id] = r.Stored
	}
	s.nodes[l.NodeID] = own
	worst := own
	for _, grade := range s.nodes {
		worst = max(worst, grade)
	}
	s.own.Store(uint32(own))
	s.worst.Store(uint32(worst))
}

// retainRefusal returns the reason why a non-empty message must not be retained, or "" if it may.
func (l *Guard) retainRefusal(ctx context.Context, tenant string, m *command.Message, returning bool) (string, error) {
	if l.refusesNew(returning) {
		switch has, err := l.reader.Has(ctx, tenant, m.Topic); {
		case err != nil:
			return "", errRetainedUnknown
		case !has:
			return local.DropStateFull, nil
		}
	}
	return l.retained.lack(ctx, l, tenant, m, returning)
}
