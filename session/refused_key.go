package session

import "errors"

var errWrongKey = errors.New("the DTLS handshake failed: unknown PSK identity, wrong key or disabled user")

// RefuseKey counts, logs and records a handshake with a wrong pre-shared key as a failed login. The client has
// sent no CONNECT, so it has no client ID, and identity is only what it claims.
func (s *Server) RefuseKey(meta Meta, identity string) {
	c := &Conn{srv: s, meta: meta}
	c.ident.Username = (&Credentials{Username: identity}).refusedName()
	s.m.auth.WithLabelValues("transport", "denied").Inc()
	s.rejected(c, "auth", errWrongKey)
}
