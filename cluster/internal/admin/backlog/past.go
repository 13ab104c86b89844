package backlog

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxSeries limits the partitions whose past a node keeps, at about 5 KiB each. It leaves space for those that
	// the node has stopped leading. Above it, the series that have not been measured for the longest time are deleted.
	maxSeries = 2 * maxShares

	// A series has one point for each fine step of the last hour, and one for each coarse step of the last day.
	fineStep, fineSpan     = 10 * time.Second, time.Hour
	coarseStep, coarseSpan = 10 * time.Minute, 24 * time.Hour
)

// shareID names a shared subscription by its tenant's ID and the LabelValue of its whole filter.
type shareID struct {
	Tenant string `json:"tenant,omitempty"`
	Filter string `json:"filter"`
}

type seriesID struct {
	shareID
	router.Partition
}

// point is a measurement: its time in Unix seconds, and the number of messages.
type point [2]uint32

func (p point) at() int64 { return int64(p[0]) }

// series has the last measurement of each step, oldest first. It is never empty.
type series struct{ fine, coarse []point }

// past has the backlogs of the shared subscriptions in this node's samples. It is only in memory.
type past struct {
	mu     sync.Mutex
	series map[seriesID]*series // guarded by mu
}

func (p *past) add(queues []queue, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.series == nil {
		p.series = map[seriesID]*series{}
	}
	for i := range queues {
		q := &queues[i]
		filter, partition := router.CutPartition(q.Key.ClientID)
		if !q.Share || q.partial && partition.Index == 0 { // only the first partition counts the unread messages
			continue
		}
		id := seriesID{shareID{q.Key.Tenant, LabelValue(filter)}, partition}
		s, next := cmp.Or(p.series[id], &series{}), point{uint32(now.Unix()), uint32(min(q.Messages, math.MaxUint32))}
		s.fine, s.coarse = extend(s.fine, next, fineStep, fineSpan), extend(s.coarse, next, coarseStep, coarseSpan)
		p.series[id] = s
	}
	if excess := len(p.series) - maxSeries; excess > 0 {
		measured := func(id seriesID) int64 { s := p.series[id]; return s.fine[len(s.fine)-1].at() }
		ids := slices.SortedFunc(maps.Keys(p.series), func(a, b seriesID) int { return cmp.Compare(measured(a), measured(b)) })
		for _, id := range ids[:excess] {
			delete(p.series, id)
		}
	}
}

// extend appends a point. It deletes those that are too old, and those of the same or a later step, which exist
// if the clock was set back.
func extend(points []point, next point, step, span time.Duration) []point {
	seconds := int64(step.Seconds())
	return append(slices.DeleteFunc(points, func(p point) bool {
		return p.at()/seconds >= next.at()/seconds || p.at() < next.at()-int64(span.Seconds())
	}), next)
}

// pastQuestion is the body of wire.AskBacklog.
type pastQuestion struct {
	shareID
	Coarse bool `json:"coarse,omitempty"`
}

// partitionPast is an item of the answer to wire.AskBacklog. Count is 0 for the first partition, whose key is the
// plain filter.
type partitionPast struct {
	Index  uint16  `json:"index"`
	Count  uint16  `json:"count"`
	Points []point `json:"points"`
}

func (p *past) read(q pastQuestion) (out []partitionPast) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, s := range p.series {
		if id.shareID != q.shareID {
			continue
		}
		points := s.fine
		if q.Coarse {
			points = s.coarse
		}
		out = append(out, partitionPast{id.Index, id.Count, slices.Clone(points)})
	}
	return out
}
