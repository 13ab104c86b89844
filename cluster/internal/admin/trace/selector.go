package trace

import (
	"fmt"
	"net/netip"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// selector says which packets a trace shows. It travels in every poll.
type selector struct {
	// Watch makes it a topic watch, which selects messages by Tenant and Topic.
	Watch bool `json:"watch,omitempty"`
	// Tenant is the ID of the only tenant that the trace sees, unless AllTenants is set.
	Tenant     string `json:"tenant,omitempty"`
	AllTenants bool   `json:"all_tenants,omitempty"`
	// Owner is the tenant of the API key, or "" for a cluster-wide key. It decides which limit applies.
	Owner        string       `json:"owner,omitempty"`
	Client       string       `json:"client,omitempty"`
	Topic        string       `json:"topic,omitempty"`
	Network      netip.Prefix `json:"network,omitzero"`
	PayloadBytes int          `json:"payload_bytes,omitempty"`
}

// newSelector checks a query. Its errors wrap view.ErrInvalid.
func newSelector(q *view.TraceQuery) (selector, error) {
	s := selector{Client: q.Client, Topic: q.Topic, PayloadBytes: q.PayloadBytes}
	switch {
	case q.Client == "" && q.Topic == "" && q.Address == "":
		return s, fmt.Errorf("%w: a trace needs a client ID, a topic filter or an address", view.ErrInvalid)
	case q.PayloadBytes < 0 || q.PayloadBytes > view.TraceMaxPayloadBytes:
		return s, fmt.Errorf("%w: a trace shows at most %d bytes of a payload", view.ErrInvalid, view.TraceMaxPayloadBytes)
	case q.Duration < 0 || q.Duration > view.TraceMaxDuration:
		return s, fmt.Errorf("%w: a trace lasts at most %v", view.ErrInvalid, view.TraceMaxDuration)
	}
	if q.Topic != "" {
		if err := checkFilter(q.Topic); err != nil {
			return s, err
		}
	}
	if q.Address == "" {
		return s, nil
	}
	var err error
	if s.Network, err = parseNetwork(q.Address); err != nil {
		return s, fmt.Errorf("%w: address %.100q is neither an IP address nor a CIDR block such as 10.0.0.0/24",
			view.ErrInvalid, q.Address)
	}
	return s, nil
}

func checkFilter(filter string) error {
	if err := router.CheckFilter(filter, 0, 0); err != nil {
		return fmt.Errorf("%w: topic filter %.100q: %w", view.ErrInvalid, filter, err)
	}
	if inner := plainFilter(filter); inner != filter {
		return fmt.Errorf("%w: messages do not name a shared subscription: trace the topic filter %.100q", view.ErrInvalid, inner)
	}
	return nil
}

// kind names what s belongs to, for messages.
func (s *selector) kind() string {
	if s.Watch {
		return "topic watch"
	}
	return "trace"
}

// parseNetwork parses an IP address or a CIDR block. IPv4-mapped addresses become IPv4, as those of clients do.
func parseNetwork(text string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		addr = addr.Unmap()
		return addr.Prefix(addr.BitLen())
	}
	p, err := netip.ParsePrefix(text)
	if err == nil && p.Addr().Is4In6() && p.Bits() >= 96 {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p.Masked(), err
}

// selectsConn reports whether the tenant, the client ID and the address of e match.
func (s *selector) selectsConn(e *session.TapEvent) bool {
	if !s.AllTenants && e.Tenant != s.Tenant || s.Client != "" && e.ClientID != s.Client {
		return false
	}
	if !s.Network.IsValid() {
		return true
	}
	peer, ok := e.Peer.(interface{ AddrPort() netip.AddrPort }) // TCP or UDP
	return ok && s.Network.Contains(peer.AddrPort().Addr().Unmap().WithZone(""))
}

// plainFilter returns the topic filter of a subscription without the prefix of a shared subscription.
func plainFilter(filter string) string {
	if _, inner, _, err := router.SplitShare(router.CanonicalFilter(filter)); err == nil {
		return inner
	}
	return filter
}
