package alarm

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Finding is one occurrence of an alarm.
type Finding struct {
	Detail string
	// About tells the findings of one alarm apart, and is a field of their events. It may be zero for a single one.
	About zap.Field
	// Since is when the condition began. If it is zero, that is when it was first set.
	Since time.Time
}

type entry struct {
	name string
	Finding
}

// Registry holds the active alarms of a node.
type Registry struct {
	node string
	now  func() int64
	log  func() *zap.Logger

	mu     sync.Mutex
	active atomic.Pointer[[]entry] // replaced under mu
}

// New returns a Registry without alarms. now returns the node's clock in unix ms, and log the logger whose lines
// become events.
func New(node string, now func() int64, log func() *zap.Logger) *Registry {
	r := &Registry{node: node, now: now, log: log}
	r.active.Store(new([]entry))
	return r
}

// SetDetail is Set for an alarm that a node has at most once. An empty detail clears it.
func (r *Registry) SetDetail(name, detail string) {
	if detail == "" {
		r.Set(name)
	} else {
		r.Set(name, Finding{Detail: detail})
	}
}

// Set replaces the findings of an alarm. Each one that begins or ends causes an event, but a new detail does not.
func (r *Registry) Set(name string, findings ...Finding) {
	if len(findings) == 0 && !r.Has(name) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var next, ended []entry
	for _, e := range *r.active.Load() {
		if e.name == name {
			ended = append(ended, e)
		} else {
			next = append(next, e)
		}
	}
	for _, f := range findings {
		if f.About.Key == "" {
			f.About = zap.Skip()
		}
		since := time.UnixMilli(r.now())
		if i := slices.IndexFunc(ended, func(e entry) bool { return e.About.Equals(f.About) }); i >= 0 {
			since = ended[i].Since
			ended = slices.Delete(ended, i, i+1)
		} else {
			r.log().Warn("alarm: "+f.Detail, zap.String("event", "alarm.raised"), zap.String("alarm", name), f.About)
		}
		if f.Since.IsZero() {
			f.Since = since
		}
		next = append(next, entry{name, f})
	}
	for _, e := range ended {
		r.log().Info("alarm cleared: "+name, zap.String("event", "alarm.cleared"), zap.String("alarm", name), e.About)
	}
	slices.SortStableFunc(next, func(a, b entry) int { return position(a.name) - position(b.name) })
	r.active.Store(&next)
}

// Has reports whether an alarm is active.
func (r *Registry) Has(name string) bool {
	return slices.ContainsFunc(*r.active.Load(), func(e entry) bool { return e.name == name })
}

// Active returns the active alarms with one of the names, or all of them if no name is given.
func (r *Registry) Active(names ...string) (out []view.Alarm) {
	for _, e := range *r.active.Load() {
		if len(names) == 0 || slices.Contains(names, e.name) {
			out = append(out, view.Alarm{Name: e.name, Node: r.node, Detail: e.Detail, Since: e.Since.UTC()})
		}
	}
	return out
}
