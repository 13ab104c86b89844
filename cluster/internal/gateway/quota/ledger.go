package quota

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// claimLasts is how long the leader believes a claim that is not repeated.
	claimLasts = 2 * time.Second
	// reserved is the fraction of a rate that is divided equally, so that a quiet gateway can begin to send.
	reserved = 0.03
	// headroom lets a gateway send a little more than it did.
	headroom = 1.1
)

// ledger has the claims of all gateways, on the control leader.
type ledger struct {
	mu      sync.Mutex
	tenants map[string]map[string]*holding // by tenant and node
	swept   time.Time
}

type holding struct {
	places uint64
	demand [len(rateLimits)]uint64
	at     time.Time
}

// allow notes a claim, and answers it.
func (l *ledger) allow(node string, c claim, t *command.Tenant) allowance {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweepLocked()
	if l.tenants[c.Tenant] == nil {
		l.tenants[c.Tenant] = map[string]*holding{}
	}
	all := l.tenants[c.Tenant]
	own := cmp.Or(all[node], &holding{})
	all[node], own.places, own.at = own, c.Places, time.Now()
	if c.Demand != nil {
		own.demand = *c.Demand
	}
	out := allowance{Granted: c.Wanted}
	if free := t.Limits[command.QuotaConnections]; free > 0 {
		for _, h := range all {
			free -= min(free, h.places)
		}
		out.Granted = min(c.Wanted, free)
	}
	own.places += out.Granted
	for i, limit := range rateLimits {
		if t.Limits[limit] == 0 {
			continue
		}
		wish := func(h *holding) float64 { return headroom * float64(h.demand[i]) / float64(t.Limits[limit]) }
		var wishes []float64
		for _, h := range all {
			wishes = append(wishes, wish(h))
		}
		out.Parts[i] = fairPart(wish(own), wishes)
	}
	return out
}

func (l *ledger) sweepLocked() {
	if l.tenants == nil {
		l.tenants = map[string]map[string]*holding{}
	}
	if time.Since(l.swept) < claimLasts/10 {
		return
	}
	l.swept = time.Now()
	maps.DeleteFunc(l.tenants, func(_ string, all map[string]*holding) bool {
		maps.DeleteFunc(all, func(_ string, h *holding) bool { return l.swept.Sub(h.at) > claimLasts })
		return len(all) == 0
	})
}

// fairPart returns the fraction of a rate for one of the wishes. Small wishes are met, and the large ones get
// equal parts of the rest. What nobody wishes is divided equally. The parts of all wishes add up to 1.
func fairPart(own float64, wishes []float64) float64 {
	slices.Sort(wishes)
	left, n := 1-reserved, float64(len(wishes))
	for i, wish := range wishes {
		if level := left / (n - float64(i)); wish > level {
			return min(own, level) + reserved/n
		}
		left -= wish
	}
	return own + (left+reserved)/n
}
