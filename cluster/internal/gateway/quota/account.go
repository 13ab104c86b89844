package quota

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// tellEvery is how often a node tells that a tenant is at one of its quotas.
const tellEvery = 10 * time.Second

// account is what this node knows of one tenant.
type account struct {
	book   *Book
	id     string
	terms  atomic.Pointer[terms]
	rates  [len(rateLimits)]rate
	stored stored
	told   [command.LimitCount]atomic.Int64 // unix ms of the last event

	mu sync.Mutex
	// Guarded by mu:
	places   uint64      // connections on this node
	waiting  []chan bool // logins that wait for a place
	news     bool        // the leader must hear of the account before the next round
	reported bool        // the last report claimed something
}

var _ session.Seat = (*account)(nil)

// terms are one version of the tenant, with its metrics.
type terms struct {
	*command.Tenant
	series
}

// follow takes the tenant's record from a view. The caller holds Book.mu.
func (a *account) follow(v *state.ControlView) {
	t, old := cmp.Or(v.Roster.Tenant(a.id), &command.Tenant{ID: a.id}), a.terms.Load()
	if old != nil && old.Version == t.Version {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	next := &terms{t, a.book.met.of(t)}
	if old != nil {
		old.connections.Sub(float64(a.places))
	}
	next.connections.Add(float64(a.places))
	for i, l := range rateLimits {
		if old == nil || old.Limits[l] != t.Limits[l] { // an equal part, until the leader answers
			a.rates[i].set(float64(t.Limits[l]) / float64(max(len(placement.AllUp(v)), 1)))
		}
	}
	a.terms.Store(next)
	a.tellLocked()
}

// Limits implements session.Seat.
func (a *account) Limits() *[command.LimitCount]uint64 { return &a.terms.Load().Limits }

// Count implements session.Seat.
func (a *account) Count(messages, bytes int) {
	t := a.terms.Load()
	t.messages.Add(float64(messages))
	t.bytes.Add(float64(bytes))
}

// refuse counts a refusal, and returns its error.
func (a *account) refuse(l command.Limit) error {
	a.terms.Load().refused.WithLabelValues(l.String()).Inc()
	a.reached(l)
	return session.ErrRefused(mqtt.QuotaExceeded, "the tenant has reached its "+l.String())
}

// reached tells now and then that the tenant is at a quota.
func (a *account) reached(l command.Limit) {
	now, last := time.Now().UnixMilli(), a.told[l].Load()
	if now-last >= tellEvery.Milliseconds() && a.told[l].CompareAndSwap(last, now) {
		a.book.node.Log.Info("tenant quota reached", zap.String("event", "quota.reached"),
			zap.String("tenant", a.id), zap.String("reason", l.String()), zap.Uint64("limit", a.Limits()[l]))
	}
}
