package view

import "time"

// The states of an MQTT-SN session.
const (
	SNActive       = "active"
	SNAsleep       = "asleep"
	SNAwake        = "awake"
	SNDisconnected = "disconnected"
)

// SNSession is the MQTT-SN state of a session.
type SNSession struct {
	State      string     `json:"state" doc:"active, asleep, awake (it is fetching its queue) or disconnected."`
	SleepS     uint32     `json:"sleep_s,omitempty" doc:"The sleep duration that the client asked for, in seconds."`
	SleepUntil *time.Time `json:"sleep_until,omitempty" doc:"When a sleeping client counts as lost unless it wakes."`
	Topics     []TopicID  `json:"topics,omitempty" doc:"The registered topic IDs. Lists of sessions omit them."`
}

// TopicID is a topic that is registered in an MQTT-SN session.
type TopicID struct {
	ID    uint16 `json:"id"`
	Topic string `json:"topic"`
	Known bool   `json:"known" doc:"False if the broker sends a REGISTER before the next message on this topic."`
}
