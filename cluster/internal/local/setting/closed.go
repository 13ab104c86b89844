package setting

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// keyFormedClosed exists in every cluster that was bootstrapped after 0.6.0.
const keyFormedClosed = FormedPrefix + "closed"

// FormedClosed returns the setting that marks a new cluster. A restore does not change it.
func FormedClosed() command.Setting { return command.Setting{Key: keyFormedClosed, Value: "true"} }

// KeepsOldAccess reports whether the settings are those of a cluster that 0.6.0 or an earlier release has bootstrapped.
// Such a cluster still admits the callers and clients that it admitted before its upgrade.
func KeepsOldAccess(settings map[string]string) bool {
	return len(settings) > 0 && settings[keyFormedClosed] == ""
}
