package session

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// claimedKey returns the session that a CONNECT names. The login may yet select another one.
func (c *Conn) claimedKey(cn *mqtt.Connect) command.SessionKey {
	return command.SessionKey{Tenant: c.claimedTenant(cn), ClientID: c.claimedID(cn, cn.ClientID)}
}

// claimedID returns the client ID that a successful login is expected to have. The authentication backends get
// this one, so that they do not approve an ID that Config.UsernameAsClientID then replaces.
func (c *Conn) claimedID(cn *mqtt.Connect, sent string) string {
	meta := &c.params.meta
	if !c.srv.cfg.UsernameAsClientID[meta.Listener] || isConsumer(meta.Transport) {
		return sent
	}
	name := cn.Username
	if meta.Proven.NamesUser() {
		name = meta.Proven.Name
	}
	if tenant := c.claimedTenant(cn); tenant != "" {
		name = strings.TrimPrefix(name, command.TenantName(tenant)+":")
	}
	return cmp.Or(name, meta.CertifiedName, sent)
}

// checkUsernameAsID refuses a user whose name cannot be a client ID. A name from a certificate or a token has not
// passed the codec.
func (s *Server) checkUsernameAsID(name string) error {
	switch {
	case name == "":
		return ErrRefused(mqtt.NotAuthorized, "this listener uses the user name as the client ID, and the client has none")
	case len(name) > s.cfg.MaxClientIDBytes || !utf8.ValidString(name) || strings.ContainsRune(name, 0):
		return ErrRefused(mqtt.ClientIdentifierNotValid, "the user name is too long or not valid as a client ID")
	}
	return nil
}
