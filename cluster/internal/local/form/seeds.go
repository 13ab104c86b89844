package form

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/transport"
	"go.uber.org/zap"
)

// Seeds are the addresses of --join. A name stands for all of its addresses. They
// change as nodes behind the name come and go, so each try looks them up again.
type Seeds struct {
	join   []string
	lookup func(ctx context.Context, addr string) ([]string, error)
	lg     *zap.Logger
	// failing are the names whose last lookup failed. Each failure is reported once, not at every try.
	failing map[string]bool
	// extra is added to the timeout of a lookup. It grows with each timeout, unless lookups continue in the background.
	extra      time.Duration
	background bool
}

// NewSeeds returns the addresses of --join in c.
func NewSeeds(c *local.Config, lg *zap.Logger) *Seeds {
	return &Seeds{join: c.Join, lookup: c.Network.Lookup, lg: lg}
}

// maxExtraLookup lets the resolver work through dead name servers, each of which takes it 5 s.
const maxExtraLookup = time.Minute

// Through makes s use the port's lookups, which fall back on the last good addresses. A bootstrap must not use them,
// because it counts the current addresses.
func (s *Seeds) Through(port *transport.ClusterPort) *Seeds {
	s.lookup, s.background = port.Lookup, true
	return s
}

// candidates are the addresses that a lookup of the seeds found.
type candidates struct {
	// Addrs are all addresses, each once.
	Addrs []string
	// nodes is how many nodes there can be at these addresses.
	nodes int
	// partial says that the lookup of a name failed, so there may be more.
	partial bool
}

// Lookup looks up the addresses of every name.
func (s *Seeds) Lookup(ctx context.Context) candidates { return s.lookupNames(ctx, s.join) }

func (s *Seeds) lookupNames(ctx context.Context, names []string) candidates {
	var seen candidates
	var counted []string
	for _, name := range names {
		found, err := s.find(ctx, name)
		var dns *net.DNSError
		if err != nil && !(errors.As(err, &dns) && dns.IsNotFound) { // a name without addresses has no nodes
			seen.partial = true
		}
		seen.Addrs = append(seen.Addrs, found...)
		counted = append(counted, oneFamily(found)...)
	}
	seen.Addrs, seen.nodes = Distinct(seen.Addrs), len(Distinct(counted))
	return seen
}

// find looks up one name.
func (s *Seeds) find(ctx context.Context, name string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, HelloTimeout+s.extra)
	defer cancel()
	found, err := s.lookup(ctx, name)
	if deadline, _ := ctx.Deadline(); !s.background && !time.Now().Before(deadline) {
		s.extra = min(2*s.extra+2*HelloTimeout, maxExtraLookup)
	}
	if err != nil && !s.failing[name] {
		s.lg.Warn("cannot resolve an address in --join, retrying", zap.String("event", "node.joining"), zap.String("addr", name), zap.Error(err))
	}
	if s.failing == nil {
		s.failing = map[string]bool{}
	}
	s.failing[name] = err != nil
	return found, err
}

// oneFamily returns the IPv4 or the IPv6 addresses, whichever are more. A node
// behind a name can have one of each, and must not be counted twice.
func oneFamily(addrs []string) []string {
	var v4, v6 []string
	for _, a := range addrs {
		if strings.HasPrefix(a, "[") {
			v6 = append(v6, a)
		} else {
			v4 = append(v4, a)
		}
	}
	if len(v6) > len(v4) {
		return v6
	}
	return v4
}

// Distinct sorts addresses, and leaves each in once.
func Distinct(addrs []string) []string {
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
