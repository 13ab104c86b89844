package mqttsn

import (
	"fmt"
	"slices"
)

// Encode returns the datagram for p.
func Encode(p Packet) ([]byte, error) { return Append(nil, p) }

// Append appends the datagram for p to dst, with the shorter length encoding that fits. After an error it
// returns dst unchanged.
func Append(dst []byte, p Packet) ([]byte, error) {
	if e, ok := p.(*Encapsulated); ok {
		return appendEncapsulated(dst, e)
	}
	w := writer{b: dst}
	w.u16(0) // room for the short header
	if !w.connectionPacket(p) && !w.messagePacket(p) {
		return dst, fmt.Errorf("%w: %T", ErrType, p)
	}
	if w.invalid {
		return dst, fmt.Errorf("%w: %v with an invalid QoS or topic ID type", ErrMalformed, p.Type())
	}
	start, length := len(dst), len(w.b)-len(dst)
	w.b[start], w.b[start+1] = byte(length), byte(p.Type())
	if length <= 255 {
		return w.b, nil
	}
	if length += 2; length > MaxPacket {
		return dst, fmt.Errorf("%w: %v with %d bytes, the limit is %d", ErrTooLarge, p.Type(), length, MaxPacket)
	}
	w.b[start] = 1
	return slices.Insert(w.b, start+1, byte(length>>8), byte(length)), nil
}

func appendEncapsulated(dst []byte, e *Encapsulated) ([]byte, error) {
	if _, nested := e.Packet.(*Encapsulated); nested {
		return dst, fmt.Errorf("%w: nested encapsulation", ErrType)
	}
	if len(e.NodeID) > MaxNodeID {
		return dst, fmt.Errorf("%w: wireless node ID with %d bytes", ErrTooLarge, len(e.NodeID))
	}
	if e.Radius > maskRadius {
		return dst, fmt.Errorf("%w: radius %d", ErrMalformed, e.Radius)
	}
	w := writer{b: dst}
	w.u8(byte(3+len(e.NodeID)), byte(TypeEncapsulated), e.Radius).u8(e.NodeID...)
	b, err := Append(w.b, e.Packet)
	if err != nil {
		return dst, err
	}
	return b, nil
}

// writer appends the fields of a packet.
type writer struct {
	b       []byte
	invalid bool
}

func (w *writer) u8(v ...byte) *writer {
	w.b = append(w.b, v...)
	return w
}

func (w *writer) u16(v uint16) *writer { return w.u8(byte(v>>8), byte(v)) }

func (w *writer) text(s string) { w.b = append(w.b, s...) }

func (w *writer) flags(bits byte, q QoS, t TopicType) *writer {
	if q < QoSMinusOne || q > 2 || t > TopicShort {
		w.invalid = true
	}
	return w.u8(bits | (byte(q)&3)<<shiftQoS | byte(t))
}

func bit(set bool, mask byte) byte {
	if set {
		return mask
	}
	return 0
}

func (w *writer) connectionPacket(p Packet) bool {
	switch p := p.(type) {
	case *WillTopicReq, *WillMsgReq, *Pingresp:
	case *Advertise:
		w.u8(p.GatewayID).u16(p.Duration)
	case *SearchGW:
		w.u8(p.Radius)
	case *GWInfo:
		w.u8(p.GatewayID).u8(p.Address...)
	case *Connect:
		w.u8(bit(p.Will, flagWill)|bit(p.CleanSession, flagClean), p.ProtocolID).u16(p.Duration).text(p.ClientID)
	case *Connack:
		w.u8(byte(p.Code))
	case *WillTopic:
		w.willTopic(p)
	case *WillMsg:
		w.u8(p.Data...)
	case *WillTopicUpd:
		w.willTopic((*WillTopic)(p))
	case *WillTopicResp:
		w.u8(byte(p.Code))
	case *WillMsgUpd:
		w.u8(p.Data...)
	case *WillMsgResp:
		w.u8(byte(p.Code))
	case *Pingreq:
		w.text(p.ClientID)
	case *Disconnect:
		if p.Duration != 0 {
			w.u16(p.Duration)
		}
	default:
		return false
	}
	return true
}

func (w *writer) willTopic(p *WillTopic) {
	if p.Topic != "" {
		w.flags(bit(p.Retain, flagRetain), p.QoS, TopicNormal).text(p.Topic)
	}
}

func (w *writer) messagePacket(p Packet) bool {
	switch p := p.(type) {
	case *Register:
		w.u16(p.TopicID).u16(p.MsgID).text(p.TopicName)
	case *Regack:
		w.u16(p.TopicID).u16(p.MsgID).u8(byte(p.Code))
	case *Publish:
		w.flags(bit(p.Dup, flagDup)|bit(p.Retain, flagRetain), p.QoS, p.TopicType)
		w.u16(p.TopicID).u16(p.MsgID).u8(p.Data...)
	case *Puback:
		w.u16(p.TopicID).u16(p.MsgID).u8(byte(p.Code))
	case *Pubrec:
		w.u16(p.MsgID)
	case *Pubrel:
		w.u16(p.MsgID)
	case *Pubcomp:
		w.u16(p.MsgID)
	case *Subscribe:
		w.flags(bit(p.Dup, flagDup), p.QoS, p.TopicType).u16(p.MsgID).topic(p.TopicType, p.TopicName, p.TopicID)
	case *Suback:
		w.flags(0, p.QoS, TopicNormal).u16(p.TopicID).u16(p.MsgID).u8(byte(p.Code))
	case *Unsubscribe:
		w.flags(0, 0, p.TopicType).u16(p.MsgID).topic(p.TopicType, p.TopicName, p.TopicID)
	case *Unsuback:
		w.u16(p.MsgID)
	default:
		return false
	}
	return true
}

func (w *writer) topic(t TopicType, name string, id uint16) {
	if t == TopicNormal {
		w.text(name)
	} else {
		w.u16(id)
	}
}
