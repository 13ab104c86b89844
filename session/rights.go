package session

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Rights are one revision of the users and rules that a cluster keeps. No method may block.
type Rights interface {
	Authorizer
	// Bar says what keeps a client from being connected at all.
	Bar(id *Identity) Bar
	// AnyFilter reports whether a client is granted filters without a rule.
	AnyFilter(id *Identity) bool
}

// Bar is a reason to keep a client out.
type Bar byte

// The bars.
const (
	NoBar Bar = iota
	BarUser
	BarBanned
	BarRevoked
	BarSuspended
	BarTenant
	BarKey
)

// String is what the client is told.
func (b Bar) String() string {
	return [...]string{
		BarUser: "the user is disabled or removed", BarBanned: "the client is banned",
		BarRevoked: "the token is revoked", BarSuspended: "the tenant is suspended",
		BarTenant: "the tenant is removed", BarKey: "the pre-shared key is no longer valid",
	}[b]
}

// refusal is the answer to a login, nil for NoBar.
func (b Bar) refusal() error {
	switch b {
	case NoBar:
		return nil
	case BarBanned:
		return ErrRefused(mqtt.Banned, b.String())
	}
	return ErrRefused(mqtt.NotAuthorized, b.String())
}

// cause is how a connection ends. Only a suspension lets its will go out.
func (b Bar) cause() cause {
	if b == BarSuspended {
		return causeOf(closeAdmin, b.String())
	}
	why := causeOf(closeAuth, b.String())
	why.barred = true
	return why
}

// RightsSource is where a node gets users and rules from.
type RightsSource interface {
	// Revision is that of the users and rules by which the node decides.
	Revision() uint64
	// CatchUp returns when the node decides by every change that was made before the call.
	CatchUp(ctx context.Context) error
	// ExplainDenial returns a sentence such as "denied by rule 3: ...", or "" if it finds no reason. subject
	// is a topic if publish is set, and otherwise a filter. It must not block.
	ExplainDenial(id *Identity, publish bool, subject []byte) string
}

// enforced gives one revision of the rights an address, which connections compare.
type enforced struct {
	Rights
	delegator delegator // nil unless Rights implements it
	allowsAll bool      // deliveries need no check
}

// Bar adds removed accounts to the bars of the Rights.
func (r *enforced) Bar(id *Identity) Bar {
	if id.Account != nil && id.Account.removed.Load() {
		return BarUser
	}
	return r.Rights.Bar(id)
}

// configured makes Config.Authorizer the first revision of the rights.
type configured struct{ Authorizer }

func (configured) Bar(*Identity) Bar        { return NoBar }
func (configured) AnyFilter(*Identity) bool { return false }

// grants reports whether a client may have a filter. A share always needs a rule: a member that may read
// nothing would take messages away from the others. So does a stream, which reveals the past.
func (r *enforced) grants(id *Identity, filter string, qos byte) bool {
	subject, needsRule := router.ACLSubject(filter)
	return !needsRule && r.AnyFilter(id) || r.MaySubscribe(id, subject, qos) && !r.deniesShare(id, filter)
}

// Enforce makes rights decide in place of Config.Authorizer, from the next publish and delivery on.
func (s *Server) Enforce(rights Rights) {
	d, _ := rights.(delegator)
	s.rights.Store(&enforced{Rights: rights, delegator: d})
}

// Review holds all connections against the rights in force. It closes those of barred users, and begins to
// suspend or resume subscriptions. Call it after Enforce, and after an Authorizer has changed its rules.
func (s *Server) Review() {
	r := s.rights.Load()
	s.rights.CompareAndSwap(r, new(*r)) // no connection has passed this revision, not even one in its handshake
	for _, c := range s.reg.all() {
		c.mu.Lock()
		c.reviewLocked()
		c.mu.Unlock()
	}
}

// IdentityOf returns the identity of a client that is connected here, or nil.
func (s *Server) IdentityOf(key command.SessionKey) *Identity {
	c := s.reg.find(key)
	if c == nil {
		return nil
	}
	return c.params.ident.On(c.params.ident.Listener)
}

// review says how far a connection has been held against the rights. Conn.mu guards it.
type review struct {
	passed *enforced // the last rights that allowed the user and all filters
}

// takeFilters waits until the caller alone may use Conn.filters. That right is not a lock, because it lasts
// while the backend commits.
func (c *Conn) takeFilters() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.life.waitLocked(func() bool { return c.filtersTaken })
	c.filtersTaken = true
}

// releaseFilters ends takeFilters, and makes up for a review that found the filters taken.
func (c *Conn) releaseFilters() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.filtersTaken = false
	c.params.ident.permits.filtersReleasedLocked()
	c.life.broadcastLocked()
	c.reviewLocked()
}

// reviewLocked holds the connection against the rights in force.
func (c *Conn) reviewLocked() {
	r := c.srv.rights.Load()
	switch {
	case r == c.review.passed || c.life.isClosing() || c.life.holdsConnackLocked(): // a handshake looks by itself
		return
	case c.params.barredBy(r) != NoBar:
		c.life.closeLocked(c.params.barredBy(r).cause())
		return
	case c.filtersTaken:
		return
	}
	var change filterChange
	for f := range c.filters.All() {
		if !c.staysLocked(r, f) {
			change.suspend = append(change.suspend, f)
		}
	}
	if c.reviewSuspendedLocked(r, &change); !change.isEmpty() {
		c.filtersTaken = true
		c.life.startLocked()
		go c.finishReview(change)
		return
	}
	c.review.passed = r
	c.scheduleLapseLocked()
	c.params.ident.permits.rulesChangedLocked(r)
	if c.scheduler.suspended {
		c.scheduler.suspendLocked(false)
	}
}

// staysLocked reports whether a filter passes a review. The connection knows the QoS only of a stream's reader, so
// another filter stays if any QoS is allowed.
func (c *Conn) staysLocked(r *enforced, filter string) bool {
	d := &c.deps
	if reader := c.scheduler.streams.find(filter); reader != nil {
		return d.keepsLocked(r, filter, reader.sub.QoS)
	}
	return d.keepsLocked(r, filter, 0) || d.keepsLocked(r, filter, 1) || d.keepsLocked(r, filter, 2)
}

func (c *Conn) passedReviewLocked(r *enforced) bool { return r == c.review.passed }

func (c *Conn) reviewAgainLocked() {
	c.review.passed = nil
	c.reviewLocked()
}

// rightsFor returns the rights by which a session is resumed. Before it suspends or removes a subscription, the
// node makes sure that it has not missed the rule which allows it.
func (c *Conn) rightsFor(ctx context.Context, subs []command.Subscription) (*enforced, error) {
	c.params.ident.permits.registered()
	if p := c.params.ident.permits; p != nil && len(subs) > 0 {
		p.askStored(ctx, subs)
	}
	r, source := c.srv.rights.Load(), c.srv.cfg.RightsSource
	denied := func(sub command.Subscription) bool {
		return !c.keeps(r, router.CanonicalFilter(sub.Filter), sub.QoS)
	}
	if source == nil || !slices.ContainsFunc(subs, denied) {
		return r, nil
	}
	err := source.CatchUp(ctx)
	return c.srv.rights.Load(), err
}

// Grant is what a token or a login service gives one connection. It is immutable.
type Grant struct {
	// Groups count beside those that the cluster has for the user. They are sorted.
	Groups []string
	// Rules are asked after those of the cluster and of the node. nil: the client has brought none.
	Rules GrantedRules
	// IssuedAt is when the grant was given, zero if that is not known.
	IssuedAt time.Time
	// Until is when the connection ends, zero for never.
	Until time.Time
}

// GrantedRules are the rules of a Grant.
type GrantedRules interface {
	// Decide judges a publish, or else a filter or a delivery. It returns FallbackUnset if no rule fits.
	Decide(id *Identity, publish bool, subject []byte) command.Fallback
}

// renewGrant takes the grant of a re-authentication, and reports whether the connection goes on. Other rights
// need a new connection, because subscriptions and will were judged by the old ones.
func (c *Conn) renewGrant(g *Grant) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, next := cmp.Or(c.params.ident.Grant, &Grant{}), cmp.Or(g, &Grant{})
	if !slices.Equal(old.Groups, next.Groups) || !reflect.DeepEqual(old.Rules, next.Rules) {
		c.life.closeLocked(causeOfGrant("the new token has different permissions: reconnect"))
		return false
	}
	c.life.expireGrantLocked(g, &c.inbound)
	return true
}

func causeOfGrant(msg string) cause {
	return cause{kind: closeAuth, code: mqtt.MaximumConnectTime, msg: msg}
}

// neverRevoked is the time of issue, in unix ms, for a client without a token. No revocation of tokens is later.
const neverRevoked = 1 << 48

// withGrant adds to an encoded will what the node that fires it must know of the client's grant, and the
// authorizer's permission.
func (cp *connParams) withGrant(will, topic []byte) []byte {
	g, authorized := cp.ident.Grant, cp.ident.permits.allowsWill()
	if g == nil && !authorized {
		return will
	}
	if g == nil {
		g = &Grant{IssuedAt: time.UnixMilli(neverRevoked)}
	}
	kept := command.WillGrant{Groups: g.Groups, HasRules: g.Rules != nil, IssuedAt: max(g.IssuedAt.UnixMilli(), 0)}
	if authorized {
		kept.HasRules, kept.Verdict = true, command.FallbackAllow
	} else if kept.HasRules {
		kept.Verdict = g.Rules.Decide(&cp.ident, true, topic)
	}
	return kept.Append(will)
}

// GrantOfWill returns the grant by which a will is judged when it fires. kept may be nil.
func GrantOfWill(kept *command.WillGrant) *Grant {
	if kept == nil {
		return nil
	}
	g := &Grant{Groups: kept.Groups, IssuedAt: time.UnixMilli(kept.IssuedAt)}
	if kept.HasRules {
		g.Rules = keptVerdict(kept.Verdict)
	}
	return g
}

// keptVerdict stands for rules that are asked about one topic only.
type keptVerdict command.Fallback

func (v keptVerdict) Decide(*Identity, bool, []byte) command.Fallback { return command.Fallback(v) }
