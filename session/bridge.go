package session

import (
	"bytes"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// BridgeStates begins the topics below $SYS where clients speak: $SYS/broker/connection/ID/state says whether
// the bridge ID is connected. A mosquitto that is a bridge publishes there and has its will there, unless it
// is told not to.
const BridgeStates = "$SYS/broker/connection/"

// BrokerTopic reports whether a topic is for what the broker says of itself: no client may publish there.
func BrokerTopic(topic []byte) bool {
	if len(topic) < 4 || topic[0] != '$' || !bytes.HasPrefix(topic, []byte("$SYS/")) && string(topic) != "$SYS" {
		return false
	}
	_, bridge := bridgeOf(topic)
	return !bridge
}

// bridgeOf returns the client id of the bridge whose state a topic holds.
func bridgeOf(topic []byte) (id []byte, ok bool) {
	id, ok = bytes.CutPrefix(topic, []byte(BridgeStates))
	if ok {
		id, ok = bytes.CutSuffix(id, []byte("/state"))
	}
	return id, ok && len(id) > 0
}

// ownState reports whether a topic holds the state of the client itself. It needs no rule to speak there: no
// common rule holds topics below $SYS, and a bridge whose will is refused never connects.
func ownState(id *Identity, topic []byte) bool {
	if len(topic) == 0 || topic[0] != '$' {
		return false
	}
	bridge, ok := bridgeOf(topic)
	return ok && string(bridge) == id.ClientID
}

// bridgeQoS2 is mosquitto's default for max_inflight_messages. While that many QoS 2 messages await their PUBREL, it
// acknowledges further messages and discards them. Before MQTT 5, it cannot announce this limit.
const bridgeQoS2 = 20

// isBridge reports whether a CONNECT comes from a bridge. With MQTT 5 or "try_private false", mosquitto does not set
// the bridge flag, but its will still shows what it is.
func (cp *connParams) isBridge(cn *mqtt.Connect) bool {
	if cn.Will != nil {
		if _, ok := bridgeOf([]byte(cn.Will.Topic)); ok {
			return true
		}
	}
	return cn.Bridge || cp.lim.BridgeClients.has(&cp.ident)
}
