package terms

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// The user properties of a PUBLISH to a member that has asked with Identify.
const (
	ID     = "flotilla-id"
	Client = "flotilla-client"
	// Username goes only to a member that has asked with IdentifyUser.
	Username = "flotilla-username"
)

// addedBytes is room for ID with a UUID, and for Client and Username without their values.
const addedBytes = 96

// NewID makes the id of a message that was published at a time in unix ms.
func NewID(ms int64) command.MessageID { return NthID(ms, rand.Uint64()) }

// NthID is NewID with a count in the twelve bits behind the time. A connector makes the nanoseconds of a point
// from them, and InfluxDB keeps only one of two points with the same time.
func NthID(ms int64, n uint64) command.MessageID { return command.NewMessageID(ms, n, rand.Uint64()) }

// Identified returns the properties of a message with exactly one ID and one Client at their end. The first
// ID of the publisher that is not empty takes the place of the broker's.
// A Client of the publisher is dropped.
//
// With m.TellUsername, one Username follows Client, and a Username of the publisher is dropped. Nothing of the
// publisher ever follows Client, so the position proves to a member that the broker wrote the name.
func Identified(m *command.Message) []byte {
	out := make([]byte, 0, len(m.Props)+len(m.Publisher)+len(m.Username)+addedBytes)
	reserved := []string{Client, Username}
	if !m.TellUsername {
		reserved = reserved[:1]
	}
	out, id := appendPublished(out, m.Props, reserved...)
	switch {
	case id != "":
	case m.ID.IsZero(): // QoS 0 from a gateway that learns of the feature level a moment later
		id = NewID(m.PublishedAt).String()
	default:
		id = m.ID.String()
	}
	out = appendUser(appendUser(out, ID, id), Client, m.Publisher)
	if m.TellUsername {
		out = appendUser(out, Username, sendable(m.Username))
	}
	return out
}

// appendPublished adds a publisher's properties without ID and the reserved user properties. It returns the first
// ID that is not empty.
func appendPublished(dst, props []byte, reserved ...string) (out []byte, id string) {
	out = appendWithout(dst, props, func(key, value []byte) bool {
		if string(key) == ID && id == "" {
			id = string(value)
		}
		return string(key) == ID || slices.Contains(reserved, string(key))
	})
	return out, id
}

// appendWithout adds a message's properties, except the user properties that omit selects.
func appendWithout(dst, props []byte, omit func(key, value []byte) bool) []byte {
	_ = mqtt.ReadProps(props, func(p mqtt.Property) bool { // they were checked when they were published
		switch {
		case p.ID == mqtt.PropPayloadFormat:
			dst = append(dst, byte(p.ID), byte(p.Num))
		case p.ID != mqtt.PropUser:
			dst = appendSized(append(dst, byte(p.ID)), p.Value)
		case !omit(p.Key, p.Value):
			dst = appendUser(dst, p.Key, p.Value)
		}
		return true
	})
	return dst
}

// sendable returns "" for a name that is no MQTT string, as one from a token or a certificate may be. The
// member would reject the packet at each delivery, and a repaired name could be that of another user.
func sendable(name string) string {
	if !utf8.ValidString(name) || strings.ContainsRune(name, 0) {
		return ""
	}
	return name
}

func appendUser[T string | []byte](dst []byte, key, value T) []byte {
	return appendSized(appendSized(append(dst, byte(mqtt.PropUser)), key), value)
}

func appendSized[T string | []byte](dst []byte, v T) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(v))), v...)
}
