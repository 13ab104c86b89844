package event

import (
	"fmt"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

const (
	// tenantStreams bounds the streams of one tenant on a node.
	tenantStreams = 4
	// operatorStreams of the maxStreams are kept for the default tenant.
	operatorStreams = 8
)

// streams counts the streams that a node serves.
type streams struct {
	mu      sync.Mutex
	tenants []string // one for each stream
}

func (s *streams) take(tenant string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, own := len(s.tenants), 0
	for _, t := range s.tenants {
		if t == tenant {
			own++
		}
	}
	if all >= maxStreams || tenant != "" && (own >= tenantStreams || all >= maxStreams-operatorStreams) {
		return fmt.Errorf("%w: this node already serves %d event streams: use another node, or close some",
			local.ErrTooMany, all)
	}
	s.tenants = append(s.tenants, tenant)
	return nil
}

func (s *streams) free(tenant string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.tenants, tenant)
	s.tenants = slices.Delete(s.tenants, i, i+1)
}
