package command

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// The limits of a session's topic IDs. Apply enforces them, so a change needs a feature level.
const (
	// MaxTopicIDs is how many topic IDs a session keeps.
	MaxTopicIDs = 1024
	// MaxTopicIDBytes limits the total length of their topic names.
	MaxTopicIDBytes = 64 << 10
	// LastTopicID is the highest topic ID. MQTT-SN reserves 0 and 0xFFFF.
	LastTopicID = 0xFFFE
)

// TopicID is a topic that is registered in an MQTT-SN session.
type TopicID struct {
	ID   uint16
	Name string
	// Known means that the client has learnt the ID since its last CONNECT.
	Known bool
	// ByBroker means that the client has never asked for the ID. Only such an ID may be evicted.
	ByBroker bool
	// Accepted, from feature level 19, means that the client has accepted a REGISTER for the ID on some connection.
	Accepted bool
}

// Register assigns a topic ID, or records which IDs the client knows. A topic that has an ID keeps it, so a
// repeated command changes nothing.
//
// Results: OK (with SN.TopicID and SN.Forgotten if there is a Topic), Full (the session has no room for the
// topic), Invalid (not a topic name, or not an MQTT-SN connection), Frozen (a restore is in progress),
// StaleEpoch, UnknownSession. Only OK changes anything.
type Register struct {
	Ref SessionRef
	// Topic is the topic that needs an ID, or empty.
	Topic string
	// ByBroker means that the broker is about to send a REGISTER for Topic. Otherwise the client has asked for
	// the ID, and knows it from now on.
	ByBroker bool
	// Known are IDs that the client has acknowledged, and Unknown are IDs that it has rejected.
	Known, Unknown []uint16
	// Skip is how many IDs to leave out if Topic is the session's first. It needs feature level 18.
	Skip uint16
}

// SetWill replaces the will of an MQTT-SN connection, and the will that its session keeps.
// Results: OK, Invalid (no topic, or not an MQTT-SN connection), Frozen (a restore is in progress), StaleEpoch,
// UnknownSession.
type SetWill struct {
	Ref SessionRef
	// Message is an encoded Message, as in Will. If it is empty, the will is deleted.
	Message []byte
}

// SNResult is the part of a Result that only MQTT-SN sessions get.
type SNResult struct {
	// Topics are the session's topic IDs in ascending order, and Will is its encoded will, or nil. They answer
	// a Connect, unless Asleep is set.
	Topics []TopicID
	Will   []byte
	// SleepS is the sleep duration in seconds. It answers a wake.
	SleepS uint32
	// InboxEnd is the highest inbox sequence that a wake has to deliver.
	InboxEnd uint64
	// Asleep means that a wake found nothing to deliver. The session has no owner, and has begun a new sleep
	// period.
	Asleep bool
	// TopicID answers Register. Forgotten are the IDs that were evicted to make room for it.
	TopicID   uint16
	Forgotten []uint16
}

// AppendRegister adds the command. Fields: reference, 4 topic, 5 by broker, 6 known, 7 unknown, 8 skip.
func AppendRegister(dst []byte, r *Register) []byte {
	dst, mark := begin(dst, KindRegister)
	dst = putString(putRef(dst, &r.Ref), 4, r.Topic)
	dst = putBool(dst, 5, r.ByBroker)
	dst = putIDs(putIDs(dst, 6, r.Known), 7, r.Unknown)
	return closeAt(putUint(dst, 8, uint64(r.Skip)), mark)
}

// Decode reads the payload of a register command. It aliases b.
func (r *Register) Decode(b []byte) error {
	*r = Register{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			r.Topic = f.string()
		case 5:
			r.ByBroker = f.bool()
		case 6:
			r.Known = f.packetIDs(r.Known)
		case 7:
			r.Unknown = f.packetIDs(r.Unknown)
		case 8:
			r.Skip = uint16(f.max(LastTopicID))
		default:
			f.ref(&r.Ref)
		}
	}
	return f.err("register")
}

// AppendSetWill adds the command. Fields: reference, 4 message.
func AppendSetWill(dst []byte, w *SetWill) []byte {
	dst, mark := begin(dst, KindSetWill)
	return closeAt(putBytes(putRef(dst, &w.Ref), 4, w.Message), mark)
}

// Decode reads the payload of a set-will command. It aliases b.
func (w *SetWill) Decode(b []byte) error {
	*w = SetWill{}
	f := fields{b: b}
	for f.next() {
		if f.num == 4 {
			w.Message = f.bytes()
		} else {
			f.ref(&w.Ref)
		}
	}
	return f.err("set will")
}

// AppendTickAt adds a Tick with the proposer's wall clock in field 2 (see Tick.At).
func AppendTickAt(dst []byte, at int64) []byte { return AppendTickWith(dst, at, "") }

func putIDs(dst []byte, num protowire.Number, ids []uint16) []byte {
	if len(ids) == 0 {
		return dst
	}
	dst, mark := openField(dst, num)
	for _, id := range ids {
		dst = protowire.AppendVarint(dst, uint64(id))
	}
	return closeAt(dst, mark)
}

// putSN writes r unless it is nil. Fields: 1 topic (repeated) {1 ID, 2 name, 3 known, 4 by broker}, 2 will,
// 3 sleep duration, 4 inbox end, 5 asleep, 6 topic ID, 7 forgotten.
func putSN(dst []byte, num protowire.Number, r *SNResult) []byte {
	if r == nil {
		return dst
	}
	dst, mark := openField(dst, num)
	for _, t := range r.Topics {
		var m int
		dst, m = openField(dst, 1)
		dst = putString(putUint(dst, 1, uint64(t.ID)), 2, t.Name)
		dst = closeAt(putBool(putBool(putBool(dst, 3, t.Known), 4, t.ByBroker), 5, t.Accepted), m)
	}
	dst = putUint(putBytes(dst, 2, r.Will), 3, uint64(r.SleepS))
	dst = putBool(putUint(dst, 4, r.InboxEnd), 5, r.Asleep)
	return closeAt(putIDs(putUint(dst, 6, uint64(r.TopicID)), 7, r.Forgotten), mark)
}

// sn reads what putSN wrote. The result is a copy.
func (f *fields) sn() *SNResult {
	r := new(SNResult)
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			r.Topics = append(r.Topics, in.topicID())
		case 2:
			r.Will = slices.Clone(in.bytes())
		case 3:
			r.SleepS = in.u32()
		case 4:
			r.InboxEnd = in.uint()
		case 5:
			r.Asleep = in.bool()
		case 6:
			r.TopicID = uint16(in.max(LastTopicID))
		case 7:
			r.Forgotten = in.packetIDs(r.Forgotten)
		}
	}
	f.bad = f.bad || in.bad
	return r
}

func (f *fields) topicID() (t TopicID) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			t.ID = uint16(in.max(LastTopicID))
		case 2:
			t.Name = strings.Clone(in.string())
		case 3:
			t.Known = in.bool()
		case 4:
			t.ByBroker = in.bool()
		case 5:
			t.Accepted = in.bool()
		}
	}
	f.bad = f.bad || in.bad
	return t
}
