package session

import (
	"cmp"
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// authorizerUnavailable labels a publish or a delivery about which the authorizer could not decide.
	authorizerUnavailable = "authorizer_unavailable"
	// maxRechecks bounds the background requests of a node, which must leave connections to the service for
	// clients that wait. Further ones wait for a slot.
	maxRechecks = 64
	// maxUnconnectedRequests bounds the requests for publishes with QoS -1. Further publishes are refused.
	maxUnconnectedRequests = 16
	// unconnectedWait is how long such a publish waits, because all senders of a listener share one queue.
	unconnectedWait = 250 * time.Millisecond
)

// delegator is implemented by Rights that leave to Config.Delegate what no rule decides.
type delegator interface {
	// Delegates reports whether the authorizer decides. If it does not, allowed is the decision of the rules.
	Delegates(id *Identity, publish bool, subject []byte) (delegated, allowed bool)
}

// delegates reports whether the authorizer decides a publish, or else a filter.
func (r *enforced) delegates(id *Identity, publish bool, subject []byte) bool {
	if id.permits == nil || publish && (BrokerTopic(subject) || ownState(id, subject)) {
		return false
	}
	delegated, _ := r.delegator.Delegates(id, publish, subject)
	return delegated
}

// authorizerLoad bounds what waits for the authorizer on one node.
type authorizerLoad struct {
	rechecks chan struct{}
	// workers and recheckWorkers have the slots of inParallel, for clients that wait and for rechecks.
	workers, recheckWorkers chan struct{}
	handshakes, unconnected atomic.Int32
}

// newPermits returns nil unless the authorizer serves the tenant of a client. cr is nil for one that is offline.
func (s *Server) newPermits(id *Identity, cr *Credentials) *permits {
	if s.rights.Load().delegator == nil || s.cfg.Delegate == nil || !s.cfg.Delegate.Serves(id.Tenant) {
		return nil
	}
	client := authorizer.Client{Tenant: id.Tenant, Username: id.Username, ClientID: id.ClientID}
	if cr != nil {
		client.Listener, client.CommonName, client.Protocol = cr.Listener, cr.CommonName, "MQTT"
		if cr.Transport == "sn" || cr.Transport == "dtls" {
			client.Protocol = "MQTT-SN"
		} else if isConsumer(cr.Transport) {
			client.Protocol = "Kafka"
		} else if cr.Version == mqtt.V31 {
			client.Protocol = "MQIsdp"
		}
		if cr.Peer != nil {
			client.Host, client.Port, _ = net.SplitHostPort(cr.Peer.String())
		}
		if cr.TLS != nil && len(cr.TLS.VerifiedChains) > 0 {
			cert := cr.TLS.VerifiedChains[0][0]
			client.Subject, client.RawSubject = cert.Subject.String(), string(cert.RawSubject)
		}
	}
	return &permits{srv: s, view: s.cfg.Delegate.For(client)}
}

// authorizePublish returns why a client may not publish to a topic, or nil. It may wait for the authorizer.
func (n *node) authorizePublish(id *Identity, topic []byte, qos byte, retain bool) *refusal {
	result := authorizer.Ignore
	if p := id.permits; p != nil && n.rights.Load().delegates(id, true, topic) {
		if result = p.view.Cached(true, topic, qos, retain); result == authorizer.Unknown {
			result = p.askPublish(authorizer.Question{Publish: true, Topic: string(topic), QoS: qos, Retain: retain})
			if !n.rights.Load().delegates(id, true, topic) { // a rule or a ban has arrived meanwhile
				result = authorizer.Ignore
			}
		}
	}
	switch {
	case result == authorizer.Unknown:
		return &refusal{code: mqtt.ServerUnavailable, label: authorizerUnavailable}
	case !n.acceptsPublish(result, id, topic, qos, retain):
		return &refusal{code: mqtt.NotAuthorized}
	}
	return nil
}

// acceptsPublish applies a result of the authorizer, and reports a denial. Ignore leaves the decision to the ACL.
func (n *node) acceptsPublish(result authorizer.Result, id *Identity, topic []byte, qos byte, retain bool) bool {
	if result == authorizer.Deny {
		n.notAllowed(askPublish, id, string(topic))
	}
	return result == authorizer.Allow || result == authorizer.Ignore && n.mayPublish(id, topic, qos, retain)
}

// askPublish blocks the client's reader, which still answers pings.
func (p *permits) askPublish(q authorizer.Question) (result authorizer.Result) {
	if p.conn == nil {
		return p.askUnconnected(q)
	}
	questions := p.publishesAhead(q)
	p.blockReader(func() bool {
		// Without a worker for each later topic, this publish would wait for their requests one after the other.
		workers := p.srv.load.workers
		p.prefetch(questions[:min(len(questions), 1+cap(workers)-len(workers))])
		result = p.view.Ask(p.conn.life.ctx, q).Result
		return true
	})
	return result
}

// authorizeSubscribe is authorizeFilter for the client's reader, which still answers pings.
func (c *Conn) authorizeSubscribe(filter string, qos byte) (bool, error) {
	if c.params.ident.permits == nil {
		return c.srv.authorizeFilter(c.life.ctx, &c.params.ident, filter, qos)
	}
	var err error
	allowed := c.params.ident.permits.blockReader(func() (ok bool) {
		ok, err = c.srv.authorizeFilter(c.life.ctx, &c.params.ident, filter, qos)
		return ok
	})
	return allowed, err
}

// askUnconnected waits briefly, and not at all while several requests are overdue. A late answer is cached for
// the sender's next publish.
func (p *permits) askUnconnected(q authorizer.Question) authorizer.Result {
	s, done := p.srv, make(chan authorizer.Result, 1)
	s.mu.Lock()
	earlier := s.load.unconnected.Load()
	if !s.stopped && earlier < maxUnconnectedRequests {
		s.load.unconnected.Add(1)
		s.wg.Go(func() {
			result := p.view.Ask(s.lifetime, q).Result
			s.load.unconnected.Add(-1)
			done <- result
		})
	}
	s.mu.Unlock()
	if earlier >= maxUnconnectedRequests/4 { // a few may come from other listeners
		return authorizer.Unknown
	}
	select {
	case result := <-done:
		return result
	case <-time.After(unconnectedWait):
		return authorizer.Unknown
	}
}

// handshakeContext bounds the requests of a CONNECT. If a quarter of the handshake slots already wait for the
// authorizer, the context has ended, so only cached answers apply.
func (s *Server) handshakeContext(ctx context.Context, limit time.Duration) (_ context.Context, release func()) {
	cause := context.DeadlineExceeded
	if int(s.load.handshakes.Add(1)) > max(1, s.cfg.PendingConnects/4) {
		limit, cause = 0, errAuthorizerCrowded
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, cause)
	return ctx, func() {
		cancel()
		s.load.handshakes.Add(-1)
	}
}

// authorizeWill returns a refusal if a client may not publish its will, or another error if that is unknown.
func (c *Conn) authorizeWill(w *mqtt.Will) error {
	id, topic, result := &c.params.ident, []byte(w.Topic), authorizer.Ignore
	will := &permit{Question: authorizer.Question{Publish: true, Topic: w.Topic, QoS: w.QoS, Retain: w.Retain}}
	if c.srv.rights.Load().delegates(id, true, topic) {
		ctx, release := c.srv.handshakeContext(c.life.ctx, c.srv.cfg.BackendTimeout)
		defer release()
		will = id.permits.ask(ctx, will.Question)
		if result = will.Result; result == authorizer.Unknown {
			return undecidedError{will.Err}
		}
	}
	if !c.srv.acceptsPublish(result, id, topic, w.QoS, w.Retain) {
		return ErrRefused(mqtt.NotAuthorized, "not authorized to publish the will")
	}
	if p := id.permits; p != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		p.setLocked(willKey, will)
	}
	return nil
}

// allowsWill reports whether the authorizer has allowed the client's will. p may be nil.
func (p *permits) allowsWill() bool {
	if p == nil {
		return false
	}
	p.conn.mu.Lock()
	defer p.conn.mu.Unlock()
	return p.held[willKey] != nil && p.held[willKey].Result == authorizer.Allow
}

// AskAuthorizer returns the authorizer's result for an operator's question. For an identity from IdentityOf, that
// is the result by which the connection acts. filter is the client's filter, or "" for a publish or a delivery.
func (s *Server) AskAuthorizer(ctx context.Context, id *Identity, filter string, q authorizer.Question) (authorizer.Result, error) {
	p := id.permits
	if p == nil {
		client := authorizer.Client{Tenant: id.Tenant, Username: id.Username, ClientID: id.ClientID, Listener: id.Listener}
		return s.cfg.Delegate.Decide(ctx, client, q)
	}
	p.conn.mu.Lock()
	held := p.held[filter]
	if filter == willKey && !q.Publish {
		held = p.coveringLocked([]byte(q.Topic))
	} else if held != nil && held.Topic != q.Topic {
		held = nil
	}
	p.conn.mu.Unlock()
	if held == nil {
		held = p.ask(ctx, q)
	}
	if held.Result == authorizer.Unknown {
		return held.Result, cmp.Or(held.Err, errAuthorizerPending)
	}
	return held.Result, nil
}
