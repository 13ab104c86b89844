package offline

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// snReport describes the commands of MQTT-SN sessions, and their fields in other commands.
func snReport(r *CommandReport, c *command.Command, payloads bool) error {
	switch c.Kind {
	case command.KindConnect:
		var v command.Connect
		if v.Decode(c.Payload) == nil && v.Wake { // shardReport has reported a malformed one
			r.Detail = fmt.Sprintf("wake on %s/%d", v.Node, v.Incarnation)
		} else if v.SN {
			r.Detail += ", MQTT-SN"
		}
	case command.KindDisconnect:
		var v command.Disconnect
		if v.Decode(c.Payload) == nil && v.SleepS != 0 {
			r.Detail = fmt.Sprintf("sleep %d s, sent to %d", v.SleepS, v.SentTo)
		} else if v.EndSleep {
			r.Detail += ", end of sleep"
		}
	case command.KindRegister:
		var v command.Register
		if err := v.Decode(c.Payload); err != nil {
			return err
		}
		r.ref(&v.Ref)
		r.Topic = v.Topic
		r.Detail = fmt.Sprintf("by broker %v, known IDs %v, unknown IDs %v", v.ByBroker, v.Known, v.Unknown)
	case command.KindSetWill:
		var v command.SetWill
		if err := v.Decode(c.Payload); err != nil {
			return err
		}
		r.ref(&v.Ref)
		if len(v.Message) == 0 {
			r.Detail = "no will"
		} else {
			r.message(v.Message, payloads)
		}
	}
	return nil
}
