package guess

import (
	"context"
	"errors"
	"time"
)

// tenantSeats bounds the logins of one tenant that wait for a processor, but not those of the default tenant.
// Each holds one of the node's places for handshakes.
const tenantSeats = 256

var errTenantCrowded = errors.New("too many logins of the tenant wait for a processor")

// queue lets only a few logins of a tenant wait for the common processors. So tenants take turns there.
type queue struct {
	places chan struct{}
	logins int // guarded by Guard.mu
}

func (g *Guard) enqueue(ctx context.Context, tenant string) (*queue, error) {
	g.mu.Lock()
	q := g.tenants[tenant]
	if q == nil {
		q = &queue{places: make(chan struct{}, cap(g.processors))}
		g.tenants[tenant] = q
	}
	q.logins++
	crowded := tenant != "" && q.logins > tenantSeats
	g.mu.Unlock()
	err := errTenantCrowded
	if !crowded {
		err = take(ctx, q.places)
	}
	if err != nil {
		g.forget(tenant, q)
	}
	return q, err
}

// dequeue frees a place. A tenant chooses its own hashes, so its place rests as long as one has taken.
func (g *Guard) dequeue(tenant string, q *queue, worked time.Duration) {
	free := func() {
		<-q.places
		g.forget(tenant, q)
	}
	if tenant == "" || worked <= longestRest {
		free()
	} else {
		time.AfterFunc(worked, free)
	}
}

func (g *Guard) forget(tenant string, q *queue) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if q.logins--; q.logins == 0 {
		delete(g.tenants, tenant)
	}
}
