package mqttsn

import (
	"encoding/binary"
	"fmt"
)

// Decode returns the one packet in a datagram. It accepts both length encodings for every packet. The byte
// slices of the packet point into datagram, and are nil if they are empty.
func Decode(datagram []byte) (Packet, error) {
	t, body, rest, err := split(datagram)
	switch {
	case err != nil:
		return nil, err
	case t == TypeEncapsulated:
		return decodeEncapsulated(body, rest)
	case len(rest) > 0:
		return nil, fmt.Errorf("%w: %d bytes follow the %v", ErrLength, len(rest), t)
	}
	r := reader{b: body}
	p := r.connectionPacket(t)
	if p == nil {
		p = r.messagePacket(t)
	}
	switch {
	case p == nil:
		return nil, fmt.Errorf("%w: 0x%02X", ErrType, byte(t))
	case r.short || len(r.b) > 0:
		return nil, fmt.Errorf("%w: %v with %d bytes", ErrLength, t, len(datagram))
	case r.reserved:
		return nil, fmt.Errorf("%w: %v with the reserved topic ID type", ErrMalformed, t)
	}
	return p, nil
}

// split parses the header. rest is what follows the bytes that the length field counts.
func split(b []byte) (t Type, body, rest []byte, err error) {
	header := 2
	if len(b) > 0 && b[0] == 1 {
		header = 4
	}
	if len(b) < header {
		return 0, nil, nil, fmt.Errorf("%w: %d bytes are too few for a header", ErrLength, len(b))
	}
	length := int(b[0])
	if header == 4 {
		length = int(binary.BigEndian.Uint16(b[1:]))
	}
	if length < header || length > len(b) {
		return 0, nil, nil, fmt.Errorf("%w: the field says %d, the datagram has %d bytes", ErrLength, length, len(b))
	}
	return Type(b[header-1]), b[header:length], b[length:], nil
}

// decodeEncapsulated decodes a forwarder's frame, whose length field ends with the wireless node ID.
func decodeEncapsulated(body, inner []byte) (Packet, error) {
	if len(body) < 1 || len(body) > 1+MaxNodeID {
		return nil, fmt.Errorf("%w: encapsulation header with %d bytes after its type", ErrLength, len(body))
	}
	if t, _, _, err := split(inner); err == nil && t == TypeEncapsulated {
		return nil, fmt.Errorf("%w: nested encapsulation", ErrType)
	}
	p, err := Decode(inner)
	if err != nil {
		return nil, err
	}
	r := reader{b: body}
	return &Encapsulated{Radius: r.u8() & maskRadius, NodeID: r.rest(), Packet: p}, nil
}

// reader consumes the body of a packet. It records errors, so that a packet decodes in one expression: Go
// evaluates the calls in a composite literal from left to right.
type reader struct {
	b        []byte
	short    bool
	reserved bool
}

func (r *reader) u8() byte {
	if len(r.b) == 0 {
		r.short = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *reader) u16() uint16 {
	high := r.u8()
	return uint16(high)<<8 | uint16(r.u8())
}

func (r *reader) code() ReturnCode { return ReturnCode(r.u8()) }

func (r *reader) rest() []byte {
	b := r.b
	r.b = nil
	if len(b) == 0 {
		return nil
	}
	return b[:len(b):len(b)]
}

func (r *reader) text() string { return string(r.rest()) }

func (r *reader) topicType(flags byte) TopicType {
	t := TopicType(flags & maskTopicType)
	if t > TopicShort {
		r.reserved = true
	}
	return t
}

func qosOf(flags byte) QoS {
	if q := QoS(flags >> shiftQoS & 3); q != 3 {
		return q
	}
	return QoSMinusOne
}

// connectionPacket decodes the packets for discovery, connections, wills and sleep, and returns nil for others.
func (r *reader) connectionPacket(t Type) Packet {
	switch t {
	case TypeAdvertise:
		return &Advertise{GatewayID: r.u8(), Duration: r.u16()}
	case TypeSearchGW:
		return &SearchGW{Radius: r.u8()}
	case TypeGWInfo:
		return &GWInfo{GatewayID: r.u8(), Address: r.rest()}
	case TypeConnect:
		f := r.u8()
		return &Connect{
			Will: f&flagWill != 0, CleanSession: f&flagClean != 0,
			ProtocolID: r.u8(), Duration: r.u16(), ClientID: r.text(),
		}
	case TypeConnack:
		return &Connack{Code: r.code()}
	case TypeWillTopicReq:
		return &WillTopicReq{}
	case TypeWillTopic:
		return r.willTopic()
	case TypeWillMsgReq:
		return &WillMsgReq{}
	case TypeWillMsg:
		return &WillMsg{Data: r.rest()}
	case TypeWillTopicUpd:
		return (*WillTopicUpd)(r.willTopic())
	case TypeWillTopicResp:
		return &WillTopicResp{Code: r.code()}
	case TypeWillMsgUpd:
		return &WillMsgUpd{Data: r.rest()}
	case TypeWillMsgResp:
		return &WillMsgResp{Code: r.code()}
	case TypePingreq:
		return &Pingreq{ClientID: r.text()}
	case TypePingresp:
		return &Pingresp{}
	case TypeDisconnect:
		if len(r.b) == 0 {
			return &Disconnect{}
		}
		return &Disconnect{Duration: r.u16()}
	}
	return nil
}

// willTopic treats flags without a topic like the empty packet, since some clients always send the flags.
func (r *reader) willTopic() *WillTopic {
	if len(r.b) <= 1 {
		r.b = nil
		return &WillTopic{}
	}
	f := r.u8()
	return &WillTopic{QoS: qosOf(f), Retain: f&flagRetain != 0, Topic: r.text()}
}

// messagePacket decodes the packets for topics, messages and subscriptions, and returns nil for others.
func (r *reader) messagePacket(t Type) Packet {
	switch t {
	case TypeRegister:
		return &Register{TopicID: r.u16(), MsgID: r.u16(), TopicName: r.text()}
	case TypeRegack:
		return &Regack{TopicID: r.u16(), MsgID: r.u16(), Code: r.code()}
	case TypePublish:
		f := r.u8()
		return &Publish{
			Dup: f&flagDup != 0, QoS: qosOf(f), Retain: f&flagRetain != 0, TopicType: r.topicType(f),
			TopicID: r.u16(), MsgID: r.u16(), Data: r.rest(),
		}
	case TypePuback:
		return &Puback{TopicID: r.u16(), MsgID: r.u16(), Code: r.code()}
	case TypePubrec:
		return &Pubrec{MsgID: r.u16()}
	case TypePubrel:
		return &Pubrel{MsgID: r.u16()}
	case TypePubcomp:
		return &Pubcomp{MsgID: r.u16()}
	case TypeSubscribe:
		return r.subscribe()
	case TypeSuback:
		return &Suback{QoS: qosOf(r.u8()), TopicID: r.u16(), MsgID: r.u16(), Code: r.code()}
	case TypeUnsubscribe:
		s := r.subscribe()
		return &Unsubscribe{TopicType: s.TopicType, MsgID: s.MsgID, TopicName: s.TopicName, TopicID: s.TopicID}
	case TypeUnsuback:
		return &Unsuback{MsgID: r.u16()}
	}
	return nil
}

func (r *reader) subscribe() *Subscribe {
	f := r.u8()
	s := &Subscribe{Dup: f&flagDup != 0, QoS: qosOf(f), TopicType: r.topicType(f), MsgID: r.u16()}
	if s.TopicType == TopicPredefined || s.TopicType == TopicShort {
		s.TopicID = r.u16()
	} else {
		s.TopicName = r.text()
	}
	return s
}
