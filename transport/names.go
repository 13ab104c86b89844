package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// lookupTimeout lets the resolver work through dead name servers, at 5 s for each of them and each search domain.
	lookupTimeout = time.Minute
	// lookupWait is how long after the start of a lookup a dial takes the last good addresses instead.
	lookupWait = 250 * time.Millisecond
	// nextAddressAfter is the head start of a dial before the next address is tried too (RFC 8305).
	nextAddressAfter = 250 * time.Millisecond
	// maxNames bounds the remembered names. The one that was looked up longest ago is forgotten.
	maxNames = 4096
)

// names resolves the addresses of other nodes. A lookup outlives the dial that started it, and its result serves
// later dials for as long as the name servers are slow or down.
type names struct {
	network Network
	ctx     context.Context // the lifetime of the port
	wg      sync.WaitGroup

	mu     sync.Mutex
	latest map[string]*lookup // by "host:port"
}

// lookup is one query for a name.
type lookup struct {
	began    time.Time
	previous resolved // the last success before this lookup
	done     chan struct{}
	result   resolved // valid after done, like err
	err      error
}

type resolved struct {
	addrs []string
	at    time.Time
	took  time.Duration
}

func isLiteral(addr string) bool {
	_, err := netip.ParseAddrPort(addr)
	return err == nil
}

func (l *lookup) finished() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// start returns the running lookup of addr, or starts one.
func (n *names) start(addr string) *lookup {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &lookup{began: time.Now(), done: make(chan struct{})}
	switch last := n.latest[addr]; {
	case n.ctx.Err() != nil:
		l.err = ErrClosed
		close(l.done)
		return l
	case last == nil && len(n.latest) >= maxNames:
		delete(n.latest, slices.MinFunc(slices.Collect(maps.Keys(n.latest)), func(a, b string) int {
			return n.latest[a].began.Compare(n.latest[b].began)
		}))
	case last == nil:
	case !last.finished():
		return last
	case last.err == nil:
		l.previous = last.result
	default:
		l.previous = last.previous
	}
	n.latest[addr] = l
	n.wg.Go(func() {
		defer close(l.done)
		ctx, cancel := context.WithTimeout(n.ctx, lookupTimeout)
		defer cancel()
		l.result.addrs, l.err = n.network.Lookup(ctx, addr)
		l.result.at, l.result.took = time.Now(), time.Since(l.began)
	})
	return l
}

// join waits for the lookups. The context must have been cancelled.
func (n *names) join() {
	n.mu.Lock()
	clear(n.latest) // no lookup starts after this
	n.mu.Unlock()
	n.wg.Wait()
}

// resolve returns the current addresses of addr, or else the last good ones. With trustAbsence, the answer that the
// name does not exist is final.
func (n *names) resolve(ctx context.Context, addr string, trustAbsence bool) ([]string, error) {
	l := n.start(addr)
	var impatient <-chan time.Time
	if len(l.previous.addrs) > 0 {
		impatient = time.After(lookupWait - time.Since(l.began))
	}
	select {
	case <-l.done:
	case <-impatient:
		return l.previous.addrs, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("look up %s: %w", addr, ctx.Err())
	}
	var dns *net.DNSError
	if l.err == nil || impatient == nil || trustAbsence && errors.As(l.err, &dns) && dns.IsNotFound {
		return l.result.addrs, l.err
	}
	return l.previous.addrs, nil
}

// check returns an error unless a new process could resolve addr.
func (n *names) check(ctx context.Context, addr string) error {
	if isLiteral(addr) {
		return nil
	}
	l := n.start(addr)
	select {
	case <-l.done:
		return l.err
	case <-ctx.Done():
	}
	if time.Since(l.previous.at) < lookupTimeout && l.previous.took > time.Since(l.began) {
		return nil // lookups work, but take longer than the caller can wait
	}
	return fmt.Errorf("look up %s: no name server has answered: %w", addr, ctx.Err())
}

// dial connects to the first address of addr that accepts.
func (n *names) dial(ctx context.Context, addr string, trustAbsence bool) (net.Conn, error) {
	if isLiteral(addr) {
		return n.network.Dial(ctx, addr)
	}
	addrs, err := n.resolve(ctx, addr, trustAbsence)
	switch {
	case err != nil:
		return nil, err
	case len(addrs) == 0:
		return nil, &net.DNSError{Err: "no such host", Name: addr, IsNotFound: true}
	}
	return n.dialAny(ctx, addrs)
}

// dialAny dials the first address, and the others if that fails or is slow. It returns the error of the first.
func (n *names) dialAny(ctx context.Context, addrs []string) (net.Conn, error) {
	if len(addrs) == 1 {
		return n.network.Dial(ctx, addrs[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first, other net.Conn
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		if first, err = n.network.Dial(ctx, addrs[0]); err == nil {
			cancel()
		}
	}()
	select {
	case <-done:
	case <-time.After(nextAddressAfter):
	}
	if ctx.Err() == nil {
		if c, failed := n.dialAny(ctx, addrs[1:]); failed == nil {
			other = c
			cancel()
		}
	}
	<-done
	if other == nil {
		return first, err
	}
	if err == nil {
		_ = first.Close()
	}
	return other, nil
}

// Lookup is like [Network.Lookup], but returns the last good addresses while the name servers are slow or down.
func (p *ClusterPort) Lookup(ctx context.Context, addr string) ([]string, error) {
	addrs, err := p.names.resolve(ctx, addr, true)
	return slices.Clone(addrs), err
}

// CheckPeer returns an error unless a new process could connect to a node: its name must resolve without the
// remembered addresses, and a handshake must succeed with a certificate that remains valid for validFor.
func (p *ClusterPort) CheckPeer(ctx context.Context, nodeID string, validFor time.Duration) error {
	addr, ok := p.cfg.Resolve(nodeID)
	if !ok {
		return ErrUnknownNode
	}
	resolves := make(chan error, 1)
	go func() { resolves <- p.names.check(ctx, addr) }()
	t, _, err := p.dialNode(ctx, nodeID, KindJoin, 0)
	if err == nil {
		if s := t.tlsState(); s != nil && time.Until(s.PeerCertificates[0].NotAfter) < validFor {
			end := s.PeerCertificates[0].NotAfter.UTC().Format(time.RFC3339)
			err = fmt.Errorf("the certificate of node %s is valid only until %s: renew it first", nodeID, end)
		}
		t.kill()
	}
	return cmp.Or(<-resolves, err)
}
