package admin

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/session"
)

// The session of a Kafka consumer group only stores offsets. While the group has members, the session has an owner,
// which is the group's coordinator, but no connection. Each member's connections have clean sessions of their own.

func isKafka(transport string) bool {
	return transport == session.TransportKafka || transport == session.TransportKafkaTLS
}

// checkKafkaGroupChange refuses a change to a group's session, except the removal of a stream's offsets from a group
// without members. It returns nil for other sessions.
func checkKafkaGroupChange(c *sessionChange, s *view.Session) error {
	switch {
	case s.KafkaGroup == "":
		return nil
	case c.Unsubscribe == "":
		return view.Refuse(view.CodeConflict, "this session stores the offsets of the Kafka consumer group %q, and receives no "+
			"messages: choose the streams and offsets in a Kafka client", s.KafkaGroup)
	case s.Connected:
		return view.Refuse(view.CodeConflict, "the Kafka consumer group %q is active: stop its members, and repeat this "+
			"when its session is offline", s.KafkaGroup)
	}
	return nil
}

// checkNotKafka refuses a change to a Kafka connection of this node, which cannot receive MQTT packets.
func (ad *Admin) checkNotKafka(c *sessionChange) error {
	if info, ok := ad.server.Client(c.ref().SessionKey); ok && isKafka(info.Transport) {
		return view.Refuse(view.CodeConflict, "client %q is a Kafka connection, which has no subscriptions", c.ClientID)
	}
	return nil
}

// kafkaGroupReason describes the state of a group's session in a sentence for an operator.
func kafkaGroupReason(s *view.Session) string {
	text := fmt.Sprintf("this session stores the offsets of the Kafka consumer group %q", s.KafkaGroup)
	switch {
	case s.Owner != nil:
		return text + ", whose coordinator is " + *s.Owner + ": its members are separate clients, with IDs that begin with kafka-"
	case s.ExpiresAt != nil:
		return text + ", which has no members: the offsets expire at " + s.ExpiresAt.UTC().Format(time.RFC3339)
	}
	return text + ", which has no members"
}
