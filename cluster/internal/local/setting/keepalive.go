package setting

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// oldKeepAlive is the mqtt.max_keepalive of clusters that were formed before feature level 6,
	// whether or not an operator wanted a maximum. It does not count unless an operator has chosen
	// it. It would cut clients that ask for no keep alive and ignore the Server Keep Alive.
	oldKeepAlive = "3600"
	// KeyKeepAliveChosen is the key that exists if an operator has chosen the value of oldKeepAlive.
	KeyKeepAliveChosen = FormedPrefix + KeyKeepAliveS
)

// keepAliveInForce is the value of mqtt.max_keepalive that counts. That is 0,
// no maximum, if the stored value is only the old default.
func keepAliveInForce(v *state.ControlView, stored string) string {
	if _, chosen := v.Settings[KeyKeepAliveChosen]; stored == oldKeepAlive && !chosen {
		return "0"
	}
	return stored
}

// KeepAliveChosen returns what must be stored beside a setting to show that an
// operator has chosen its value. It is nil for most settings.
func KeepAliveChosen(s command.Setting) []command.Setting {
	if s.Key != KeyKeepAliveS || s.Value != oldKeepAlive {
		return nil
	}
	return []command.Setting{{Key: KeyKeepAliveChosen, Value: FormedAbsent}}
}

// FormedWith returns the settings that a cluster gets when this node forms it.
func FormedWith(c *local.Config) []command.Setting {
	all := Configured(c)
	for _, s := range all {
		all = append(all, KeepAliveChosen(s)...)
	}
	return all
}
