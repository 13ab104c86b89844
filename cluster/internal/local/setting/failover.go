package setting

import "github.com/flotilla-mqtt/flotilla/raftfsm/state"

// keyFailoverAuto is in no configuration file.
const keyFailoverAuto = "failover.auto"

// FailoverAuto reports whether an unfit node gives up its leaderships and its clients by itself.
func FailoverAuto(v *state.ControlView) bool { return v.Settings[keyFailoverAuto] != "false" }
