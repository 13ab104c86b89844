package lag

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/backlog"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// The pause after a sample is pauseFactor times as long as the sample took, between minPause and maxPause.
	minPause, maxPause = 5 * time.Second, 30 * time.Second
	pauseFactor        = 50
	// maxNamed limits the readers of one stream that a node names in its metrics.
	maxNamed = 20
)

// source is a shard that this node leads, in one term and one generation. The zero value is this node's clean sessions.
type source struct {
	shard      *state.Shard
	term       uint64
	generation uint32
}

type streamReport struct {
	streamName
	report
}

type sample struct {
	reports map[source][]streamReport // each with at least one reader
	unread  map[command.SessionKey]backlog.Unread
}

// Unread is a backlog.UnreadFn.
func (s *Service) Unread() map[command.SessionKey]backlog.Unread { return s.last.Load().unread }

// addUnread records the consumer groups among the measured readers of a stream.
func (sa *sample) addUnread(tenant string, list []*reader) {
	for _, r := range list {
		if r.queues > 0 {
			sa.unread[command.SessionKey{Tenant: tenant, ClientID: r.Filter}] = r.unread
		}
	}
}

func (s *Service) sources() []source {
	all := []source{{}}
	for _, l := range s.groups.LedShards() {
		all = append(all, source{l.State, l.Term, l.State.Generation()})
	}
	return all
}

func (s *Service) run(ctx context.Context) {
	for pause := minPause; local.Sleep(ctx, pause) == nil; {
		began, p := time.Now(), pass{groups: s.groups}
		next := &sample{reports: map[source][]streamReport{}, unread: map[command.SessionKey]backlog.Unread{}}
		for _, src := range s.sources() {
			for id, list := range s.readersOf(src.shard) {
				if r := p.measure(ctx, id, list, maxNamed); r.Count > 0 {
					next.reports[src] = append(next.reports[src], streamReport{id.streamName, r})
					next.addUnread(id.Tenant, list)
				}
			}
		}
		s.updateAlarm(next.streams(s.sources()))
		s.groups.AlarmRegistry.SetDetail(alarm.StreamRestoring, s.describeRestoring())
		s.last.Store(next)
		pause = min(max(pauseFactor*time.Since(began), minPause), maxPause)
	}
}

// streams adds up the reports of the sources that this node still has, and puts the stream with the worst reader first.
func (sa *sample) streams(sources []source) (all []streamReport) {
	index := map[streamName]int{}
	for _, src := range sources {
		for _, r := range sa.reports[src] {
			if i, ok := index[r.streamName]; ok {
				all[i].merge(r.report, maxNamed)
			} else {
				index[r.streamName], all = len(all), append(all, r)
			}
		}
	}
	slices.SortFunc(all, func(a, b streamReport) int {
		return cmp.Or(worstFirst(a.Worst[0], b.Worst[0]), cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// updateAlarm raises the alarm if retention is about to overtake a reader, or has done so. An unknown lag does not clear it.
func (s *Service) updateAlarm(streams []streamReport) {
	atRisk, unknown := 0, 0
	for _, r := range streams {
		atRisk, unknown = atRisk+r.AtRisk, unknown+r.Unknown
	}
	if atRisk > 0 {
		s.groups.AlarmRegistry.SetDetail(alarm.StreamReaderAtRisk, streams[0].warning(atRisk-1))
	} else if unknown == 0 {
		s.groups.AlarmRegistry.Set(alarm.StreamReaderAtRisk)
	}
}

// describeRestoring names the first stream whose restore is unfinished, among the shards that this node leads.
func (s *Service) describeRestoring() string {
	for _, l := range s.groups.LedShards() {
		for _, p := range l.State.Streams(state.StreamRef{}, math.MaxInt) {
			if p.Config.Restoring {
				return fmt.Sprintf("stream %s of tenant %s stores no publishes until its restore is complete: "+
					"if flotilla cluster restore has stopped, repeat it or remove the stream", p.Name, command.TenantName(p.Tenant))
			}
		}
	}
	return ""
}

// warning describes the worst reader of a stream.
func (r *streamReport) warning(others int) string {
	w, verb, kind, more, tenant := r.Worst[0], "is about to overtake", "client", "", ""
	if w.Missed != nil && *w.Missed > 0 && *w.RetentionUsed > 0.99 { // a group also counts earlier losses
		verb = "has overtaken"
	}
	switch w.Kind {
	case view.ReaderGroup:
		kind = "group"
	case view.ReaderKafkaGroup:
		kind = "Kafka group"
	}
	if others > 0 {
		more = fmt.Sprintf(" (%d more at risk)", others)
	}
	if r.Tenant != "" {
		tenant = " --tenant " + command.TenantName(r.Tenant)
	}
	return fmt.Sprintf("the retention of stream %s %s %s %q%s: see flotilla stream show %s%s",
		r.Name, verb, kind, backlog.LabelValue(w.Name), more, r.Name, tenant)
}
