package mqttsn

// Packet is a pointer to one of the structs in this file, which follow section 5.4.
type Packet interface {
	Type() Type
}

// Advertise announces a gateway.
type Advertise struct {
	GatewayID byte
	Duration  uint16 // seconds until the next ADVERTISE
}

// SearchGW asks for gateways.
type SearchGW struct {
	Radius byte
}

// GWInfo answers a SEARCHGW.
type GWInfo struct {
	GatewayID byte
	Address   []byte // present only if a client answers
}

// Connect opens a connection.
type Connect struct {
	Will         bool // the gateway should ask for a will
	CleanSession bool
	ProtocolID   byte
	Duration     uint16 // keep alive in seconds
	ClientID     string
}

// Connack answers a CONNECT.
type Connack struct {
	Code ReturnCode
}

// WillTopicReq asks for a WILLTOPIC.
type WillTopicReq struct{}

// WillTopic carries the topic of a will. An empty Topic deletes the will, and is encoded without flags.
type WillTopic struct {
	QoS    QoS
	Retain bool
	Topic  string
}

// WillMsgReq asks for a WILLMSG.
type WillMsgReq struct{}

// WillMsg carries the payload of a will.
type WillMsg struct {
	Data []byte
}

// Register asks for the ID of a topic or, if the gateway sends it, announces one.
type Register struct {
	TopicID   uint16
	MsgID     uint16
	TopicName string
}

// Regack answers a REGISTER.
type Regack struct {
	TopicID uint16
	MsgID   uint16
	Code    ReturnCode
}

// Publish carries a message.
type Publish struct {
	Dup       bool
	QoS       QoS
	Retain    bool
	TopicType TopicType
	TopicID   uint16
	MsgID     uint16
	Data      []byte
}

// Puback acknowledges a PUBLISH with QoS 1, or rejects one with any QoS.
type Puback struct {
	TopicID uint16
	MsgID   uint16
	Code    ReturnCode
}

// Pubrec acknowledges a PUBLISH with QoS 2.
type Pubrec struct {
	MsgID uint16
}

// Pubrel answers a PUBREC.
type Pubrel struct {
	MsgID uint16
}

// Pubcomp answers a PUBREL.
type Pubcomp struct {
	MsgID uint16
}

// Subscribe adds a subscription.
type Subscribe struct {
	Dup       bool
	QoS       QoS
	TopicType TopicType
	MsgID     uint16
	TopicName string // with TopicNormal
	TopicID   uint16 // with TopicPredefined and TopicShort
}

// Suback answers a SUBSCRIBE.
type Suback struct {
	QoS     QoS
	TopicID uint16
	MsgID   uint16
	Code    ReturnCode
}

// Unsubscribe removes a subscription.
type Unsubscribe struct {
	TopicType TopicType
	MsgID     uint16
	TopicName string // with TopicNormal
	TopicID   uint16 // with TopicPredefined and TopicShort
}

// Unsuback answers an UNSUBSCRIBE.
type Unsuback struct {
	MsgID uint16
}

// Pingreq keeps a connection alive or, with a ClientID, wakes a sleeping client.
type Pingreq struct {
	ClientID string
}

// Pingresp answers a PINGREQ, and ends a wake.
type Pingresp struct{}

// Disconnect closes a connection or, with a Duration, asks to sleep. A Duration of 0 is not encoded.
type Disconnect struct {
	Duration uint16 // seconds
}

// WillTopicUpd replaces the topic of the will. An empty Topic deletes the will, and is encoded without flags.
type WillTopicUpd struct {
	QoS    QoS
	Retain bool
	Topic  string
}

// WillTopicResp answers a WILLTOPICUPD.
type WillTopicResp struct {
	Code ReturnCode
}

// WillMsgUpd replaces the payload of the will.
type WillMsgUpd struct {
	Data []byte
}

// WillMsgResp answers a WILLMSGUPD.
type WillMsgResp struct {
	Code ReturnCode
}

// Encapsulated is a packet between a forwarder and a gateway (section 5.5).
type Encapsulated struct {
	Radius byte   // 0 to 3; the gateway sets it for broadcasts
	NodeID []byte // the wireless node that sent or receives Packet
	Packet Packet // never another Encapsulated
}

// Type implements Packet.
func (*Advertise) Type() Type { return TypeAdvertise }

// Type implements Packet.
func (*SearchGW) Type() Type { return TypeSearchGW }

// Type implements Packet.
func (*GWInfo) Type() Type { return TypeGWInfo }

// Type implements Packet.
func (*Connect) Type() Type { return TypeConnect }

// Type implements Packet.
func (*Connack) Type() Type { return TypeConnack }

// Type implements Packet.
func (*WillTopicReq) Type() Type { return TypeWillTopicReq }

// Type implements Packet.
func (*WillTopic) Type() Type { return TypeWillTopic }

// Type implements Packet.
func (*WillMsgReq) Type() Type { return TypeWillMsgReq }

// Type implements Packet.
func (*WillMsg) Type() Type { return TypeWillMsg }

// Type implements Packet.
func (*Register) Type() Type { return TypeRegister }

// Type implements Packet.
func (*Regack) Type() Type { return TypeRegack }

// Type implements Packet.
func (*Publish) Type() Type { return TypePublish }

// Type implements Packet.
func (*Puback) Type() Type { return TypePuback }

// Type implements Packet.
func (*Pubrec) Type() Type { return TypePubrec }

// Type implements Packet.
func (*Pubrel) Type() Type { return TypePubrel }

// Type implements Packet.
func (*Pubcomp) Type() Type { return TypePubcomp }

// Type implements Packet.
func (*Subscribe) Type() Type { return TypeSubscribe }

// Type implements Packet.
func (*Suback) Type() Type { return TypeSuback }

// Type implements Packet.
func (*Unsubscribe) Type() Type { return TypeUnsubscribe }

// Type implements Packet.
func (*Unsuback) Type() Type { return TypeUnsuback }

// Type implements Packet.
func (*Pingreq) Type() Type { return TypePingreq }

// Type implements Packet.
func (*Pingresp) Type() Type { return TypePingresp }

// Type implements Packet.
func (*Disconnect) Type() Type { return TypeDisconnect }

// Type implements Packet.
func (*WillTopicUpd) Type() Type { return TypeWillTopicUpd }

// Type implements Packet.
func (*WillTopicResp) Type() Type { return TypeWillTopicResp }

// Type implements Packet.
func (*WillMsgUpd) Type() Type { return TypeWillMsgUpd }

// Type implements Packet.
func (*WillMsgResp) Type() Type { return TypeWillMsgResp }

// Type implements Packet.
func (*Encapsulated) Type() Type { return TypeEncapsulated }
