package setting

import (
	"strconv"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// No configuration file has these settings.
const (
	keyWillGraceS      = "mqtt.will_grace_s"
	keyWillGraceExcept = "mqtt.will_grace_except"
)

// WillGrace returns the grace period of wills.
func WillGrace(v *state.ControlView) command.WillGrace {
	text := v.Settings[keyWillGraceS]
	if text == "" || text == "0" {
		return command.WillGrace{}
	}
	seconds, _ := strconv.ParseUint(text, 10, 32) // the control leader has checked it
	return command.WillGrace{Seconds: uint32(seconds), Except: string(clientList(v.Settings[keyWillGraceExcept]))}
}
