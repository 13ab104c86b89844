package session

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// RefuseKey counts, logs and records a handshake with a wrong pre-shared key as a failed login, in the tenant
// that the listener or the identity selects. The client has sent no CONNECT, so it has no client ID, and identity
// is only what it claims.
func (s *Server) RefuseKey(meta Meta, identity string) {
	rp := &reporter{node: &s.node, params: &connParams{meta: meta}}
	var u *command.User
	if s.cfg.Directory != nil {
		rp.params.ident.Tenant, identity, u = s.cfg.Directory.FindIdentity(s.cfg.ListenerTenants[meta.Listener], identity)
	}
	rp.params.ident.Username = (&Credentials{Username: identity}).refusedName()
	rp.keyRefused()
	rp.connectRefused("auth", errors.New("the DTLS handshake failed: "+whyNoKey(u)))
}

// whyNoKey returns the cause of a failed handshake for the user that its identity names. u may be nil.
func whyNoKey(u *command.User) string {
	switch {
	case u == nil:
		return "unknown PSK identity"
	case u.Barred():
		return "the user is disabled"
	case u.PSK == nil:
		return "the user has no pre-shared key"
	}
	// DTLS discards a Finished that does not decrypt, so the node cannot tell it from one that never came.
	return "wrong pre-shared key, or the client's Finished message did not arrive"
}
