package session

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// Proven is what a transport has established about its client before the CONNECT. It is immutable.
type Proven struct {
	// Name is the user, written as in a CONNECT, such as acme:pump-7. It replaces the user name and the
	// password of the CONNECT. If it is empty, the CONNECT logs in.
	Name string
	// KeyOwner is the user whose pre-shared key the client has used, as Server.PSK returned it. It is nil
	// without a key.
	KeyOwner *command.User
}

// ProvenName returns the Proven of a user without a pre-shared key, or nil for an empty name.
func ProvenName(name string) *Proven {
	if name == "" {
		return nil
	}
	return &Proven{Name: name}
}

// NamesUser reports whether the transport has established the user. p may be nil.
func (p *Proven) NamesUser() bool { return p != nil && p.Name != "" }

// Directory has the pre-shared keys and the predefined MQTT-SN topics of a cluster. No method may block. The
// methods of Server with the same names describe the results.
type Directory interface {
	// PSK takes the name of the tenant that the listener serves, or "" if it serves all.
	PSK(listenerTenant, identity string) (key []byte, owner *command.User)
	// FindIdentity returns the ID of the tenant that a PSK identity selects, the user name within that tenant,
	// and the user if it exists, even without a valid key.
	FindIdentity(listenerTenant, identity string) (tenant, name string, u *command.User)
	PredefinedTopic(tenant, clientID string, id uint16) (topic string, ok bool)
	PredefinedID(tenant, clientID, topic string) (id uint16, ok bool)
}

// PSK returns the pre-shared key of an identity on a listener, and its owner for Proven.KeyOwner. Both are nil
// if the user is unknown, is disabled or has no key. The caller must not modify the key.
func (s *Server) PSK(listener, identity string) (key []byte, owner *command.User) {
	if s.cfg.Directory == nil {
		return nil, nil
	}
	return s.cfg.Directory.PSK(s.cfg.ListenerTenants[listener], identity)
}

// PredefinedTopic returns the topic that a predefined ID means for a client. tenant is the ID of its tenant.
func (s *Server) PredefinedTopic(tenant, clientID string, id uint16) (topic string, ok bool) {
	if s.cfg.Directory == nil {
		return "", false
	}
	return s.cfg.Directory.PredefinedTopic(tenant, clientID, id)
}

// PredefinedID returns the lowest predefined ID that means a topic for a client.
func (s *Server) PredefinedID(tenant, clientID, topic string) (id uint16, ok bool) {
	if s.cfg.Directory == nil {
		return 0, false
	}
	return s.cfg.Directory.PredefinedID(tenant, clientID, topic)
}
