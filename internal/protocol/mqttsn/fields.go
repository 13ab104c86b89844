package mqttsn

import "fmt"

const (
	// ProtocolID identifies version 1.2 in a CONNECT.
	ProtocolID = 0x01
	// MaxPacket is the largest value of the length field, which counts the whole packet.
	MaxPacket = 65535
	// MaxNodeID is the length of the longest wireless node ID.
	MaxNodeID = 252
)

// Type is the MsgType field (section 5.2.2).
type Type byte

// The packet types. The gaps are reserved.
const (
	TypeAdvertise     Type = 0x00
	TypeSearchGW      Type = 0x01
	TypeGWInfo        Type = 0x02
	TypeConnect       Type = 0x04
	TypeConnack       Type = 0x05
	TypeWillTopicReq  Type = 0x06
	TypeWillTopic     Type = 0x07
	TypeWillMsgReq    Type = 0x08
	TypeWillMsg       Type = 0x09
	TypeRegister      Type = 0x0A
	TypeRegack        Type = 0x0B
	TypePublish       Type = 0x0C
	TypePuback        Type = 0x0D
	TypePubcomp       Type = 0x0E
	TypePubrec        Type = 0x0F
	TypePubrel        Type = 0x10
	TypeSubscribe     Type = 0x12
	TypeSuback        Type = 0x13
	TypeUnsubscribe   Type = 0x14
	TypeUnsuback      Type = 0x15
	TypePingreq       Type = 0x16
	TypePingresp      Type = 0x17
	TypeDisconnect    Type = 0x18
	TypeWillTopicUpd  Type = 0x1A
	TypeWillTopicResp Type = 0x1B
	TypeWillMsgUpd    Type = 0x1C
	TypeWillMsgResp   Type = 0x1D
	TypeEncapsulated  Type = 0xFE
)

// String returns the name that the specification uses.
func (t Type) String() string {
	names := [...]string{
		"ADVERTISE", "SEARCHGW", "GWINFO", "", "CONNECT", "CONNACK", "WILLTOPICREQ", "WILLTOPIC", "WILLMSGREQ",
		"WILLMSG", "REGISTER", "REGACK", "PUBLISH", "PUBACK", "PUBCOMP", "PUBREC", "PUBREL", "", "SUBSCRIBE",
		"SUBACK", "UNSUBSCRIBE", "UNSUBACK", "PINGREQ", "PINGRESP", "DISCONNECT", "", "WILLTOPICUPD",
		"WILLTOPICRESP", "WILLMSGUPD", "WILLMSGRESP",
	}
	switch {
	case t == TypeEncapsulated:
		return "encapsulated message"
	case int(t) < len(names) && names[t] != "":
		return names[t]
	}
	return fmt.Sprintf("type 0x%02X", byte(t))
}

// ReturnCode is the result in an acknowledgement (section 5.3.10).
type ReturnCode byte

// The return codes. Other values are reserved, but decode.
const (
	Accepted       ReturnCode = 0
	Congestion     ReturnCode = 1
	InvalidTopicID ReturnCode = 2
	NotSupported   ReturnCode = 3
)

// String returns the meaning of the code.
func (c ReturnCode) String() string {
	switch c {
	case Accepted:
		return "accepted"
	case Congestion:
		return "congestion"
	case InvalidTopicID:
		return "invalid topic ID"
	case NotSupported:
		return "not supported"
	}
	return fmt.Sprintf("return code %d", byte(c))
}

// QoS is a quality of service from -1 to 2.
type QoS int8

// QoSMinusOne marks a PUBLISH that needs no connection (section 6.8). It decodes in every packet that has a QoS,
// and the receiver decides what it means elsewhere.
const QoSMinusOne QoS = -1

// TopicType is the TopicIdType flag (section 5.3.4).
type TopicType byte

// The ways to name a topic.
const (
	// TopicNormal is a registered ID in a PUBLISH, and a topic filter in a SUBSCRIBE or UNSUBSCRIBE.
	TopicNormal TopicType = 0
	// TopicPredefined is an ID that both sides know in advance.
	TopicPredefined TopicType = 1
	// TopicShort is a name of two bytes in the place of the ID. See ShortID and ShortName.
	TopicShort TopicType = 2
)

// ShortID returns the topic ID field that carries name, and false unless name has exactly two bytes.
func ShortID(name string) (uint16, bool) {
	if len(name) != 2 {
		return 0, false
	}
	return uint16(name[0])<<8 | uint16(name[1]), true
}

// ShortName returns the short topic name in a topic ID field.
func ShortName(id uint16) string { return string([]byte{byte(id >> 8), byte(id)}) }

// The bits of the Flags field.
const (
	flagDup       = 0x80
	flagRetain    = 0x10
	flagWill      = 0x08
	flagClean     = 0x04
	maskTopicType = 0x03
	maskRadius    = 0x03
	shiftQoS      = 5
)
