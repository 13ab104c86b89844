package access

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

var _ session.Directory = (*Keeper)(nil)

// PSK implements session.Directory. A node without the builtin backend has no keys, because nothing would
// disconnect the clients of a key that is changed.
func (k *Keeper) PSK(listenerTenant, identity string) (key []byte, owner *command.User) {
	if owner = auth.KeyOwner(k, listenerTenant, identity); owner == nil || !k.builtin {
		return nil, nil
	}
	return owner.PSK.Key, owner
}

// FindIdentity implements session.Directory.
func (k *Keeper) FindIdentity(listenerTenant, identity string) (tenant, name string, u *command.User) {
	return auth.FindIdentity(k, listenerTenant, identity)
}

// PredefinedTopic implements session.Directory.
func (k *Keeper) PredefinedTopic(tenant, clientID string, id uint16) (topic string, ok bool) {
	return k.Roster().PredefinedTopic(tenant, clientID, id)
}

// PredefinedID implements session.Directory.
func (k *Keeper) PredefinedID(tenant, clientID, topic string) (id uint16, ok bool) {
	return k.Roster().PredefinedID(tenant, clientID, topic)
}
