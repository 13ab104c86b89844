package session

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// ClientID returns the client ID, which the server may have assigned.
func (d *Device) ClientID() string { return d.key().ClientID }

// Tenant returns the ID of the client's tenant.
func (d *Device) Tenant() string { return d.key().Tenant }

func (d *Device) key() command.SessionKey {
	if d.conn.Load() == nil {
		return command.SessionKey{}
	}
	return d.ref.SessionKey
}
