package command

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
)

// Message is an application message. It is encoded once, by the gateway that
// received it, and these bytes are what every shard stores.
type Message struct {
	Topic []byte
	// Payload is empty if Body names it.
	Payload []byte
	Body    Body
	// Content is where a node reads Body from. It is no part of the encoding.
	Content Content
	// Props are the v5 properties that travel unchanged, as wire bytes.
	Props  []byte
	QoS    byte
	Retain bool
	// Early marks a retained message that was read while lower versions were still on their way to subscribers.
	Early bool
	// Expiry is the message expiry interval in seconds, counted from the apply of
	// the command by the shard's own clock, if HasExpiry.
	HasExpiry bool
	Expiry    uint32
	// PublishedAt is the gateway's clock in unix ms. It serves metrics, and is the time in ID.
	PublishedAt int64
	// Publisher is the client id of the publisher, of the same tenant (No Local).
	Publisher string
	// Username is the publisher's user name, empty for an anonymous client. It is encoded only with
	// KeepUsername, which the gateway sets if a share may need the name.
	Username string
	// ID names a publish that a share has matched. It is zero for other publishes.
	ID MessageID
	// Place is where a consumer group has read the message. It needs feature level 20.
	Place StreamPlace
	// Version orders the relayed messages of a topic, and is 0 for others. The topic's shard assigns it. It needs
	// feature level 25, as does Early.
	Version uint64
	// Order is the place of a QoS 0 message among those of its publisher, or zero if unknown. It needs feature level 26.
	Order Order
	// LateMS is how long ago another node may have delivered this QoS 0 message. It is not encoded.
	LateMS uint16
	// ViaShard sends a QoS 0 message through the shard of its topic, even if it is not retained. It is not encoded.
	ViaShard bool
	// Identify marks the copy in the inbox of a member that is to be told ID and Publisher.
	Identify bool
	// KeepUsername makes Username part of the encoding.
	KeepUsername bool
	// TellUsername, with Identify, marks the copy for a member that has also asked for Username.
	TellUsername bool
	// Explicit marks a Job that needs an Answer. It needs feature level 25.
	Explicit bool
	// Command marks a device command, whose connection reports a DeviceOutcome. It needs feature level 26.
	Command bool
	// Job marks a member's copy of a declared queue's message, which its connection must not drop. Attempt is the number
	// of this delivery, or 0 if the queue counts none. Both need feature level 20.
	Job     bool
	Attempt uint32
	// IdleMS is the time since the previous publish of the connection, or 0 if there was none. It is not encoded.
	IdleMS uint16
	// Follows and Fingerprint are the fields of Receive for a client's QoS 2 message. They are no part of the encoding.
	Follows     uint16
	Fingerprint uint64
	// Epoch is that of the publisher's connection, 0 if there is none. It is no part of the
	// encoding: a command that needs it carries it (Publish).
	Epoch uint64
}

// MessageID is a UUID of version 7 (RFC 9562). The zero value is no id.
type MessageID [16]byte

// NewMessageID makes an id of a time in unix ms and 74 bits of two random numbers.
func NewMessageID(ms int64, a, b uint64) (id MessageID) {
	binary.BigEndian.PutUint64(id[:], uint64(ms)<<16|0x7000|a&0xfff)
	binary.BigEndian.PutUint64(id[8:], 1<<63|b>>2)
	return id
}

// DeriveID makes an id where replicas, or one leader after the other, must come to the same one.
// The message has the number seq in the list that source names.
func (m *Message) DeriveID(ms int64, source, seq uint64) MessageID {
	var buf [128]byte
	seed := putUint(putUint(putUint(buf[:0], 1, uint64(ms)), 2, source), 3, seq)
	sum := sha256.Sum256(putString(putBytes(seed, 4, m.Topic), 5, m.Publisher))
	return NewMessageID(ms, binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:]))
}

// IsZero reports whether there is no id.
func (id MessageID) IsZero() bool { return id == MessageID{} }

// String is the id in the usual form of a UUID.
func (id MessageID) String() string {
	h := hex.EncodeToString(id[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}
