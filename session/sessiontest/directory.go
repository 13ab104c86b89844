package sessiontest

import (
	"sync"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// directory is a session.Directory with predefined topics and no pre-shared keys.
type directory struct {
	topics sync.Map // predefinedKey to string
}

type predefinedKey struct {
	tenant string
	id     uint16
}

func (*directory) PSK(_, _ string) ([]byte, *command.User) { return nil, nil }

func (*directory) FindIdentity(_, identity string) (tenant, name string, u *command.User) {
	return "", identity, nil
}

func (d *directory) PredefinedTopic(tenant, _ string, id uint16) (string, bool) {
	v, _ := d.topics.Load(predefinedKey{tenant, id})
	topic, ok := v.(string)
	return topic, ok
}

func (d *directory) PredefinedID(tenant, _, topic string) (id uint16, ok bool) {
	for key, name := range d.topics.Range {
		if k := key.(predefinedKey); k.tenant == tenant && name == topic && (!ok || k.id < id) {
			id, ok = k.id, true
		}
	}
	return id, ok
}

// SetPredefined defines a predefined topic of a tenant, for the nodes whose Config has no Directory. It does not
// expand ${clientid}.
func (cl *Cluster) SetPredefined(tenant string, id uint16, topic string) {
	cl.predefined.topics.Store(predefinedKey{tenant, id}, topic)
}
