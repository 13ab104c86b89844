package command

import (
	"google.golang.org/protobuf/encoding/protowire"
)

// Fields of Message: 1 topic, 2 payload, 3 props, 4 bits (QoS, 0x4 retain,
// 0x8 has expiry, 0x10 identify, 0x20 tell user name, 0x40 job, 0x80 early, 0x100 explicit, 0x200 command),
// 5 expiry, 6 published at, 7 publisher, 8 body, 10 id, 11 user name, 13 version, 14 place, 15 attempt,
// 16 and 17 order. 9 is a WillGrant, and 21 the listener of a will.
const (
	msgQoS      = 0x3
	msgRetain   = 0x4
	msgExpiry   = 0x8
	msgIdentify = 0x10
	msgUsername = 0x20
	msgJob      = 0x40
	msgEarly    = 0x80
	msgExplicit = 0x100
	msgCommand  = 0x200
)

func (m *Message) bits() uint64 {
	bits := uint64(m.QoS & msgQoS)
	if m.Retain {
		bits |= msgRetain
	}
	if m.HasExpiry {
		bits |= msgExpiry
	}
	if m.Identify {
		bits |= msgIdentify
	}
	if m.TellUsername {
		bits |= msgUsername
	}
	if m.Job {
		bits |= msgJob
	}
	if m.Early {
		bits |= msgEarly
	}
	if m.Explicit {
		bits |= msgExplicit
	}
	if m.Command {
		bits |= msgCommand
	}
	return bits
}

// Size is how many bytes Append adds.
func (m *Message) Size() int {
	n := sizeBytes(len(m.Topic)) + sizeBytes(len(m.Payload)) + sizeBytes(len(m.Props)) +
		sizeUint(m.bits()) + sizeUint(uint64(m.PublishedAt)) + sizeBytes(len(m.Publisher)) + sizeUint(uint64(m.Attempt)) +
		sizeUint(uint64(m.Place)) + sizeUint(m.Version)
	if m.HasExpiry {
		n += sizeUint(uint64(m.Expiry))
	}
	if m.Body.Size != 0 {
		n += sizeBytes(m.Body.size())
	}
	if !m.ID.IsZero() {
		n += sizeBytes(len(m.ID))
	}
	if m.Order.Epoch != 0 {
		n += 1 + sizeUint(m.Order.Epoch) // a tag from 16 on has two bytes
	}
	if m.Order.ViaShard != 0 {
		n += 1 + sizeUint(m.Order.ViaShard)
	}
	if m.KeepUsername {
		n += sizeBytes(len(m.Username))
	}
	return n
}

// Append adds the encoded message to dst.
func (m *Message) Append(dst []byte) []byte {
	dst = putBytes(dst, 1, m.Topic)
	dst = putBytes(dst, 2, m.Payload)
	dst = putBytes(dst, 3, m.Props)
	dst = putUint(dst, 4, m.bits())
	if m.HasExpiry {
		dst = putUint(dst, 5, uint64(m.Expiry))
	}
	dst = putUint(dst, 6, uint64(m.PublishedAt))
	dst = putString(dst, 7, m.Publisher)
	if m.Body.Size != 0 {
		dst = protowire.AppendTag(dst, 8, protowire.BytesType)
		dst = protowire.AppendVarint(dst, uint64(m.Body.size()))
		dst = m.Body.append(dst)
	}
	if m.KeepUsername {
		dst = putString(dst, 11, m.Username)
	}
	dst = AppendVersion(dst, m.Version)
	dst = putUint(dst, 14, uint64(m.Place))
	dst = putUint(dst, 15, uint64(m.Attempt))
	return m.ID.Append(m.Order.Append(dst))
}

// Append sets the Order of an encoded message.
func (o Order) Append(message []byte) []byte {
	return putUint(putUint(message, 16, o.Epoch), 17, o.ViaShard)
}

// AppendVersion sets the Version of an encoded message.
func AppendVersion(message []byte, version uint64) []byte { return putUint(message, 13, version) }

// Append adds the id to an encoded message that has none.
func (id MessageID) Append(message []byte) []byte {
	if id.IsZero() {
		return message
	}
	return putBytes(message, 10, id[:])
}

// DecodeMessage reads an encoded message. The result aliases b.
func DecodeMessage(b []byte) (Message, error) {
	var m Message
	err := m.Decode(b)
	return m, err
}

// Decode reads an encoded message into m. The result aliases b.
func (m *Message) Decode(b []byte) error {
	*m = Message{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			m.Topic = f.bytes()
		case 2:
			m.Payload = f.bytes()
		case 3:
			m.Props = f.bytes()
		case 4:
			bits := f.uint()
			m.QoS = byte(bits & msgQoS)
			m.Retain = bits&msgRetain != 0
			m.HasExpiry = bits&msgExpiry != 0
			m.Identify = bits&msgIdentify != 0
			m.TellUsername = bits&msgUsername != 0
			m.Job = bits&msgJob != 0
			m.Early = bits&msgEarly != 0
			m.Explicit = bits&msgExplicit != 0
			m.Command = bits&msgCommand != 0
			if m.QoS == 3 {
				f.bad = true
			}
		case 5:
			m.Expiry = f.u32()
		case 6:
			m.PublishedAt = int64(f.uint())
		case 7:
			m.Publisher = f.string()
		case 8:
			f.body(&m.Body)
		case 10:
			id := f.bytes()
			f.bad = f.bad || len(id) != len(m.ID)
			copy(m.ID[:], id)
		case 11:
			m.Username = f.string()
			m.KeepUsername = m.Username != ""
		case 13:
			m.Version = f.uint()
		case 14:
			m.Place = StreamPlace(f.uint())
		case 15:
			m.Attempt = f.u32()
		case 16:
			m.Order.Epoch = f.uint()
		case 17:
			m.Order.ViaShard = f.uint()
		}
	}
	return f.err("message")
}

// Fields of Publish: 1 tenant, 2 message, 3 flags, 4 origin {1 shard, 2 seq, 3 low}, 5 epoch, 6 share,
// 7 and 8 the hash and the content of the key.

func (o *OriginKey) size() int {
	return sizeUint(uint64(o.Shard)) + sizeUint(o.Seq) + sizeUint(o.Low)
}

// AppendPublish adds the command to a lane's buffer. It copies the message once.
func AppendPublish(dst []byte, p *Publish) []byte {
	n := sizeBytes(len(p.Tenant)) + sizeBytes(len(p.Message)) + sizeUint(uint64(p.Flags)) + sizeUint(p.Epoch) + sizeBytes(len(p.Share))
	on := 0
	if p.Origin.Shard != 0 {
		on = p.Origin.size()
		n += sizeBytes(on)
	}
	if p.Key != nil {
		n += sizeBytes(len(p.Key.Hash)) + sizeUint(p.Key.Content)
	}
	dst = protowire.AppendVarint(dst, uint64(KindPublish)<<1)
	dst = protowire.AppendVarint(dst, uint64(n))
	dst = putString(dst, 1, p.Tenant)
	dst = putBytes(dst, 2, p.Message)
	dst = putUint(dst, 3, uint64(p.Flags))
	if p.Origin.Shard != 0 {
		dst = protowire.AppendTag(dst, 4, protowire.BytesType)
		dst = protowire.AppendVarint(dst, uint64(on))
		dst = putUint(dst, 1, uint64(p.Origin.Shard))
		dst = putUint(dst, 2, p.Origin.Seq)
		dst = putUint(dst, 3, p.Origin.Low)
	}
	if dst = putString(putUint(dst, 5, p.Epoch), 6, p.Share); p.Key != nil {
		dst = putUint(putBytes(dst, 7, p.Key.Hash[:]), 8, p.Key.Content)
	}
	return dst
}

// Decode reads the payload of a publish command. It aliases b.
func (p *Publish) Decode(b []byte) error {
	*p = Publish{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			p.Tenant = f.string()
		case 2:
			p.Message = f.bytes()
		case 3:
			p.Flags = PublishFlags(f.u32())
		case 4:
			o := fields{b: f.bytes()}
			for o.next() {
				switch o.num {
				case 1:
					p.Origin.Shard = o.u32()
				case 2:
					p.Origin.Seq = o.uint()
				case 3:
					p.Origin.Low = o.uint()
				}
			}
			f.bad = f.bad || o.bad
		case 5:
			p.Epoch = f.uint()
		case 6:
			p.Share = f.string()
		case 7:
			p.Key = new(PublishKey)
			hash := f.bytes()
			f.bad = f.bad || len(hash) != len(p.Key.Hash)
			copy(p.Key.Hash[:], hash)
		case 8:
			if f.bad = p.Key == nil; !f.bad {
				p.Key.Content = f.uint()
			}
		}
	}
	return f.err("publish")
}
