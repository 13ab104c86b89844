package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Credentials is what a client presents in CONNECT.
type Credentials struct {
	ClientID    string
	Username    string
	HasUsername bool
	Password    []byte
	HasPassword bool
	Version     mqtt.Version
	Peer        net.Addr
	Listener    string
	Transport   string
	// CommonName is that of the verified client certificate, empty without one.
	CommonName string
	// CertifiedName is the user that this certificate names.
	CertifiedName string
	// Proven is what the transport has established about the client, or nil.
	Proven *Proven
	// Clues say in which tenant to look for the client.
	Clues
	// Tenant is the id of the tenant in which the Authenticator looks. The Authenticator sets it.
	Tenant string
	// Claimed is the user that a certificate, a token or an authentication method names. The Authenticator
	// sets it, so that the log can name the user of a refused login.
	Claimed string
}

// Clues are what a connection says about its tenant before its CONNECT.
type Clues struct {
	// ListenerTenant is the name of the tenant that the listener serves, or "" if it serves all.
	ListenerTenant string
	// TLS is the state after the handshake, with host name and certificate. It is nil without TLS.
	TLS *tls.ConnectionState
}

// Principal is who a client is.
type Principal struct {
	// Tenant separates clients from each other entirely.
	Tenant string
	// Username is empty for an anonymous client.
	Username string
	// Serial tells a user of the cluster from an earlier one with the same name. It is 0 for other users.
	Serial uint64
	// Grant is nil unless a token or a login service has let the client in.
	Grant *Grant
	// KeyOwner is Proven.KeyOwner. The client is barred once that user is disabled or has another key.
	KeyOwner *command.User
	// Account is set by an Authenticator that keeps its own users, such as a users file. Otherwise it is nil.
	Account *Account
}

// Account ties the connections of a user to the Authenticator that knows the user.
type Account struct{ removed atomic.Bool }

// Remove makes the next Server.Review close the user's connections, including those whose login is in progress.
func (a *Account) Remove() { a.removed.Store(true) }

// Authenticator decides who a client is. It is called once per CONNECT, on the
// connection's reader, under BackendTimeout. Errors: ErrBadCredentials,
// ErrNotAuthorized, *RefusedError; after any other the connection closes without an answer.
type Authenticator interface {
	Authenticate(ctx context.Context, c *Credentials) (Principal, error)
}

// Identity is what rules are evaluated for.
type Identity struct {
	Principal
	ClientID string
	// Addr is where the client has connected from.
	Addr netip.Addr
	// Listener is the name of the client's listener, or "" if that is unknown. No rule for a listener applies then.
	Listener string
	// Absent says that the client's will is judged, after its connection has ended.
	Absent bool
	// Memo belongs to the Rights in force. They keep there what concerns this client.
	Memo atomic.Value

	permits *permits // nil unless Config.Delegate serves the client
}

// On returns a copy of the identity for a client that is connected to a listener.
func (id *Identity) On(listener string) *Identity {
	return &Identity{
		Principal: id.Principal, ClientID: id.ClientID, Addr: id.Addr, Listener: listener, Absent: id.Absent, permits: id.permits,
	}
}

// Authorizer decides what a client may do. It is called for every publish
// after its alias is resolved, for every filter of a SUBSCRIBE, for restored
// subscriptions at resume, for the will at CONNECT, and for every delivery.
// It must not block and not keep topic. After its rules have changed,
// Server.Review ends the subscriptions that it no longer allows.
type Authorizer interface {
	MayPublish(id *Identity, topic []byte, qos byte, retain bool) bool
	MaySubscribe(id *Identity, filter string, qos byte) bool
	// MayReceive is asked when a message is about to be sent.
	MayReceive(id *Identity, topic []byte) bool
}

// EnhancedAuth serves authentication methods of MQTT 5 (section 4.12).
type EnhancedAuth interface {
	// Begin starts an exchange, at CONNECT and at re-authentication. Errors:
	// ErrBadAuthMethod for a method that is unknown.
	Begin(ctx context.Context, method string, c *Credentials) (AuthExchange, error)
}

// AuthExchange is one exchange of AUTH packets.
type AuthExchange interface {
	// Step takes the client's data and returns the server's. With done the
	// exchange has succeeded. An error ends it as a refusal.
	Step(ctx context.Context, data []byte) (reply []byte, done bool, p Principal, err error)
}

// AllowAll lets every client in, into the empty tenant, and allows everything.
type AllowAll struct{}

var (
	_ Authenticator = AllowAll{}
	_ Authorizer    = AllowAll{}
)

// Authenticate accepts the user name without looking at the password.
func (AllowAll) Authenticate(_ context.Context, c *Credentials) (Principal, error) {
	if c.Proven.NamesUser() {
		return Principal{Username: c.Proven.Name}, nil
	}
	return Principal{Username: c.Username}, nil
}

// MayPublish returns true.
func (AllowAll) MayPublish(*Identity, []byte, byte, bool) bool { return true }

// MaySubscribe returns true.
func (AllowAll) MaySubscribe(*Identity, string, byte) bool { return true }

// MayReceive returns true.
func (AllowAll) MayReceive(*Identity, []byte) bool { return true }

// maxUsernameBytes bounds what a client or an Authenticator may name a client: sessions and lists keep it.
const maxUsernameBytes = 1024

// errLongUsername is 0x86, without the name in a log.
var errLongUsername = ErrRefused(mqtt.BadUserNameOrPassword, "user name is too long")

// login finds out who the client is, and judges its will. A refusal ends many clients for ever, so it counts
// only if this node knows the newest users and rules.
func (c *Conn) login(cn *mqtt.Connect, id string, ack *mqtt.Connack) error {
	try := func() error {
		cr := c.credentials()
		cr.ClientID = c.claimedID(cn, id)
		verify := func() (Principal, error) {
			if cn.AuthMethod != "" {
				return c.enhanced(cn, cr, ack)
			}
			ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.BackendTimeout)
			defer cancel()
			return c.srv.cfg.Authenticator.Authenticate(ctx, cr)
		}
		if err := c.srv.authenticate(&c.params.ident, cn, cr, verify); err != nil {
			if cr.ClientID != id { // the claimed name may be a token, which must not reach the log
				c.params.ident.ClientID = cmp.Or(c.params.ident.Username, id)
			}
			return err
		}
		if p := c.params.ident.permits; p != nil {
			p.conn = c
		}
		return c.checkWill(cn.Will)
	}
	source := c.srv.cfg.RightsSource
	if source == nil {
		return try()
	}
	known := source.Revision()
	err := try()
	if err == nil {
		return nil
	}
	if code := connectCode(err); code != mqtt.BadUserNameOrPassword && code != mqtt.NotAuthorized {
		return err
	}
	ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.BackendTimeout)
	defer cancel()
	switch lack := source.CatchUp(ctx); {
	case lack != nil:
		return errors.Join(ErrUnavailable, lack)
	case source.Revision() == known:
		return err
	case cn.AuthMethod != "":
		return ErrUnavailable // only the client can begin its exchange anew
	}
	return try()
}

// credentials returns what the connection itself says about its client.
func (c *Conn) credentials() *Credentials {
	cr := c.params.credentials(&c.srv.cfg)
	if secure, ok := c.deps.nc.(interface{ TLS() *tls.ConnectionState }); ok {
		cr.TLS = secure.TLS()
	}
	return cr
}

// authenticate sets id to the client that verify finds for cr, unless that client is barred.
func (s *Server) authenticate(id *Identity, cn *mqtt.Connect, cr *Credentials, verify func() (Principal, error)) error {
	*id = Identity{ClientID: cr.ClientID, Addr: peerIP(cr.Peer), Listener: cr.Listener}
	cr.Username, cr.HasUsername, cr.Password, cr.HasPassword = cn.Username, cn.HasUsername, cn.Password, cn.HasPassword
	var p Principal
	var err error
	if len(cn.Username) > maxUsernameBytes {
		err = errLongUsername
	} else if s.rights.Load().Bar(&Identity{Addr: id.Addr}) == BarBanned {
		err = BarBanned.refusal() // before a password costs anything
	} else {
		p, err = verify()
	}
	if err == nil && len(p.Username) > maxUsernameBytes {
		err = errLongUsername
	}
	if err == nil && cr.ClientID != "" && s.cfg.UsernameAsClientID[cr.Listener] && !isConsumer(cr.Transport) { // a QoS -1 publish has no client ID
		if err = s.checkUsernameAsID(p.Username); err == nil {
			id.ClientID = p.Username
		}
	}
	id.Tenant = cr.Tenant // a refusal is an event of that tenant
	if err == nil {
		id.Principal = p
		err = s.rights.Load().Bar(id).refusal()
	} else if len(cn.Username) <= maxUsernameBytes {
		id.Username = cr.refusedName()
	}
	s.countAuth(cn, cr.Proven, err)
	if err != nil {
		return authError(err)
	}
	id.permits = s.newPermits(id, cr)
	return nil
}

// peerIP returns the IP address of a TCP or UDP peer. It is not valid for other addresses.
func peerIP(peer net.Addr) netip.Addr {
	if ap, ok := peer.(interface{ AddrPort() netip.AddrPort }); ok {
		return ap.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// refusedName returns the user of a refused login, for the log. The client may have put its token into the name.
func (c *Credentials) refusedName() string {
	return fmt.Sprintf("%.256s", recording.UserName(cmp.Or(c.Claimed, c.Username)))
}

// authMethod is the authentication method with which a client has logged in.
type authMethod struct {
	name   string
	reauth AuthExchange // nil unless a re-authentication is in progress
}

// enhanced runs the exchange of an authentication method until it has succeeded.
// The hook has its time for each step; the client has that to CONNECT for all.
func (c *Conn) enhanced(cn *mqtt.Connect, cr *Credentials, ack *mqtt.Connack) (Principal, error) {
	if c.srv.cfg.EnhancedAuth == nil { // v5:MQTT-4.12.0-1
		return Principal{}, ErrBadAuthMethod
	}
	ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.BackendTimeout)
	ex, err := c.srv.cfg.EnhancedAuth.Begin(ctx, cn.AuthMethod, cr)
	cancel()
	if err != nil {
		return Principal{}, err
	}
	data := cn.AuthData
	for {
		ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.BackendTimeout)
		reply, done, p, err := ex.Step(ctx, data)
		cancel()
		if err != nil {
			return Principal{}, err
		}
		if done {
			c.method = &authMethod{name: cn.AuthMethod}
			ack.AuthMethod, ack.AuthData = cn.AuthMethod, reply
			return p, nil
		}
		// v5:MQTT-4.12.0-2
		c.inbound.reply(&mqtt.Auth{Code: mqtt.ContinueAuthentication, AuthMethod: cn.AuthMethod, AuthData: reply})
		pkt, err := c.reader.codec.Next()
		if err != nil {
			return Principal{}, err
		}
		c.countPacket(pkt)
		if _, ok := pkt.(*mqtt.Disconnect); ok {
			return Principal{}, errStopped
		}
		a, ok := pkt.(*mqtt.Auth)
		if !ok || a.Code != mqtt.ContinueAuthentication || a.AuthMethod != cn.AuthMethod {
			return Principal{}, ErrRefused(mqtt.ProtocolError, "expected AUTH with Continue authentication and the method of CONNECT") // v5:MQTT-4.12.0-3
		}
		data = a.AuthData
	}
}

// onAuth handles re-authentication on a live connection.
func (c *Conn) onAuth(a *mqtt.Auth) bool {
	if c.params.version != mqtt.V5 || c.method == nil || a.AuthMethod != c.method.name {
		// v5:MQTT-4.12.1-1, and AUTH without a method at CONNECT: v5:MQTT-4.12.0-7
		return c.protocolError("the authentication method of AUTH does not match that of CONNECT")
	}
	ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.BackendTimeout)
	defer cancel()
	switch a.Code {
	case mqtt.ReAuthenticate:
		ex, err := c.srv.cfg.EnhancedAuth.Begin(ctx, a.AuthMethod, c.credentials())
		if err != nil {
			return c.authFailed(err)
		}
		c.method.reauth = ex
	case mqtt.ContinueAuthentication:
		if c.method.reauth == nil {
			return c.protocolError("AUTH received while no authentication is in progress")
		}
	default:
		return c.protocolError("AUTH has a reason code that only a server may send")
	}
	reply, done, p, err := c.method.reauth.Step(ctx, a.AuthData)
	if err != nil {
		return c.authFailed(err)
	}
	code := mqtt.ContinueAuthentication
	if done {
		if p.Tenant != c.params.ident.Tenant || p.Username != c.params.ident.Username {
			return c.authFailed(ErrRefused(mqtt.NotAuthorized, "re-authentication as a different user"))
		}
		if err := c.srv.rights.Load().Bar(&Identity{Principal: p}).refusal(); err != nil {
			return c.authFailed(err)
		}
		if !c.renewGrant(p.Grant) {
			return false
		}
		code, c.method.reauth = mqtt.Success, nil
	}
	return c.inbound.reply(&mqtt.Auth{Code: code, AuthMethod: c.method.name, AuthData: reply})
}

func (c *Conn) authFailed(err error) bool { // v5:MQTT-4.12.1-2
	why := causeOf(closeAuth, "re-authentication failed")
	why.err = err
	if err = authError(err); errors.Is(err, ErrUnavailable) {
		why = causeOfError(err, "the re-authentication could not be checked")
	}
	if code := connectCode(err); code.ValidIn(mqtt.TypeDisconnect) {
		why.code = code
	}
	c.life.close(why)
	return false
}

// MayPublish asks the rules for a topic, after its alias is resolved, and for a will again when it fires. What is below
// $SYS is the broker's, but for the states of bridges. It counts and logs what is not allowed.
func (s *Server) MayPublish(id *Identity, topic []byte, qos byte, retain bool) bool {
	if id.Absent && id.Listener == "" { // an earlier version has stored the will, which its CONNECT has authorized
		for _, on := range s.rights.Load().anywhere(id)[1:] {
			if s.rulesAllow(on, topic, qos, retain) {
				return s.mayPublish(on, topic, qos, retain)
			}
		}
	}
	return s.mayPublish(id, topic, qos, retain)
}

func (n *node) mayPublish(id *Identity, topic []byte, qos byte, retain bool) bool {
	if !BrokerTopic(topic) && n.rulesAllow(id, topic, qos, retain) {
		return true
	}
	n.notAllowed(askPublish, id, string(topic))
	return false
}

func (n *node) rulesAllow(id *Identity, topic []byte, qos byte, retain bool) bool {
	r := n.rights.Load()
	return ownState(id, topic) && r.Bar(id) == NoBar || r.MayPublish(id, topic, qos, retain)
}

// maySubscribe authorizes a filter of a SUBSCRIBE. If the authorizer fails it ends the connection, because
// clients do not repeat a subscription that a SUBACK has refused.
func (c *Conn) maySubscribe(filter string, qos byte) bool {
	if c.life.isEnding() {
		return false
	}
	if router.IsStream(filter) && c.srv.rights.Load().deniesPrefixed(&c.params.ident, false, []byte(filter)) {
		c.report.subscriptionDenied(filter)
		return false
	}
	allowed, err := c.authorizeSubscribe(filter, qos)
	if err != nil {
		c.inbound.end(causeOfError(err, "the authorizer could not decide a subscription"))
	} else if !allowed {
		c.report.subscriptionDenied(c.srv.rights.Load().deniedSubject(&c.params.ident, filter))
	}
	return allowed
}

// mayResume authorizes a stored subscription. r are the rights from rightsFor.
func (c *Conn) mayResume(r *enforced, filter string, qos byte) bool {
	if c.keeps(r, filter, qos) {
		return true
	}
	c.report.subscriptionDenied(r.deniedSubject(&c.params.ident, filter))
	return false
}

func (c *Conn) keeps(r *enforced, filter string, qos byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.deps.keepsLocked(r, filter, qos)
}

// ServiceError marks a login that failed because a system outside the cluster did not answer properly. The node
// raises an alarm if most logins fail that way.
type ServiceError struct{ Err error }

func (e ServiceError) Error() string { return e.Err.Error() }
func (e ServiceError) Unwrap() error { return e.Err }

// undecidedError is a login about which a backend could not decide. It has the effect of ErrUnavailable, but
// not its text: the cluster is well when a login service or an issuer fails.
type undecidedError struct{ cause error }

func (e undecidedError) Error() string   { return "the login could not be checked: " + e.cause.Error() }
func (e undecidedError) Unwrap() []error { return []error{ErrUnavailable, e.cause} }
