package command

import "cmp"

// MaxImportEntries bounds Import.Entry.
const MaxImportEntries = 1 << 24

// Import creates a retained message or an offline session from another broker's data, unless it exists. It delivers
// nothing to other sessions. A shard remembers each entry that it has created or found, and never creates it again.
//
// Results: OK (Present if it continues a session, with the Number of the last message that the session already had as
// Gate), Occupied (something else exists), Duplicate (the entry was handled before), Full, Invalid, BodyGone.
//
// With Into, it appends messages to a partition instead. Results: OK (always Present, with Gate as for a session),
// NoMatch (there is no such partition), Occupied (another source has created it), Full, Invalid, BodyGone.
type Import struct {
	// Key has a client ID, the topic if Retained is set, or the key of a partition if Into is.
	Key      SessionKey
	Retained bool
	// Source identifies the imported data, and Entry the message or session in it.
	Source uint64
	Entry  uint32
	Mode   ImportMode
	// Messages is the retained message, or a part of the session's messages in their order. A message whose payload
	// is in parts must be the only one.
	Messages []ImportedMessage
	// Continues means that an earlier command has created the session, and More that a later one continues it.
	Continues, More bool

	// Username is empty for a session that belongs to the first client that resumes it.
	Username string
	// ExpiryS is the session expiry interval, and RemainingS what is left of it, or 0 for all. The shard caps both.
	ExpiryS, RemainingS uint32
	// Subs must not be shared subscriptions or have cursors, unless FromBackup is set.
	Subs []Subscription

	// The fields below need feature level 25.

	// FromBackup means that a session has been in Flotilla before, so an empty Username is an anonymous owner.
	FromBackup bool
	Into       ImportTarget
	// Base plus the Number of a message is its offset in a stream.
	Base uint64
	// Numbering is the encoded router.StreamNumbering of those offsets.
	Numbering []byte
	// Now is the proposer's time in unix ms, from which the age of a stream's message follows.
	Now int64

	// Forks says where the earlier timelines of a stream with StreamConfig.Import end. The last one also stands for all
	// later timelines. See state.StreamForks for the offset 0. It needs feature level 26.
	Forks []FeedPosition
}

// ImportTarget is the kind of partition that an Import fills.
type ImportTarget uint8

// The targets of an Import.
const (
	IntoStream      ImportTarget = 1 // its ID or its Import must come from ImportedStreamID
	IntoDelayed     ImportTarget = 2
	IntoQueue       ImportTarget = 3 // a home must have been created with Queue.Source
	IntoDeadLetters ImportTarget = 4
)

// ImportedStreamID returns the ID for a stream that an import creates. Its upper half names the source. The lower half
// is random, so that no late command passes from one restore of a backup to the next.
func ImportedStreamID(source uint64, random uint32) uint64 {
	return source>>32<<32 | uint64(max(1, random))
}

// ImportedFrom reports whether an import of the source has created the stream.
func (c *StreamConfig) ImportedFrom(source uint64) bool {
	return cmp.Or(c.Import, c.ID)>>32 == source>>32
}

// ImportMode says what an Import may change.
type ImportMode uint8

// The modes of Import. Only ImportStore needs messages and subscriptions.
const (
	ImportStore  ImportMode = 1
	ImportCheck  ImportMode = 2 // stores nothing, but remembers an entry whose result is Occupied
	ImportDryRun ImportMode = 3 // changes nothing
)

// ImportedMessage is one message of an Import.
type ImportedMessage struct {
	// Number grows within a session, from 1.
	Number uint32
	// Message is an encoded Message, with the QoS and the Retain flag of its delivery.
	Message        []byte
	SubscriptionID uint32
	State          ImportedState
	// PacketID is set unless the state is ImportedQueued.
	PacketID uint16
	// Fingerprint is as in Receive, for the state ImportedInbound.
	Fingerprint uint64
	// DueMS is the time until a delayed message is published. Reason and Failures describe a dead letter.
	DueMS            uint64
	Reason, Failures uint32
	// DeadAt, Worker and Detail are those of a DeadLetter.
	DeadAt         int64
	Worker, Detail string
}

// ImportedState says how far the exchange of a message has come.
type ImportedState uint8

// The states of an ImportedMessage.
const (
	ImportedQueued   ImportedState = 1
	ImportedSent     ImportedState = 2 // possibly sent
	ImportedReceived ImportedState = 3 // the client has sent its PUBREC
	ImportedInbound  ImportedState = 4 // a QoS 2 message from the client, which is published when the client connects
)

// AppendImport adds the command.
func AppendImport(dst []byte, c *Import) []byte {
	dst, mark := begin(dst, KindImport)
	dst = putBool(putString(putString(dst, 1, c.Key.Tenant), 2, c.Key.ClientID), 3, c.Retained)
	dst = putUint(putUint(putUint(dst, 4, c.Source), 5, uint64(c.Entry)), 6, uint64(c.Mode))
	var field int
	for _, m := range c.Messages {
		dst, field = openField(dst, 7)
		dst = putUint(putBytes(putUint(dst, 1, uint64(m.Number)), 2, m.Message), 3, uint64(m.SubscriptionID))
		dst = putUint(putUint(putUint(dst, 4, uint64(m.State)), 5, uint64(m.PacketID)), 6, m.Fingerprint)
		dst = putUint(putUint(putUint(dst, 7, m.DueMS), 8, uint64(m.Reason)), 9, uint64(m.Failures))
		dst = closeAt(putString(putString(putUint(dst, 10, uint64(m.DeadAt)), 11, m.Worker), 12, m.Detail), field)
	}
	dst = putString(putBool(putBool(dst, 8, c.Continues), 9, c.More), 10, c.Username)
	dst = putUint(putUint(dst, 11, uint64(c.ExpiryS)), 12, uint64(c.RemainingS))
	for i := range c.Subs {
		dst, field = openField(dst, 13)
		dst = closeAt(AppendSubscription(dst, &c.Subs[i]), field)
	}
	dst = putUint(putBool(dst, 14, c.FromBackup), 15, uint64(c.Into))
	dst = putUint(putUint(dst, 16, c.Base), 17, uint64(c.Now))
	dst = putBytes(dst, 18, c.Numbering)
	for _, end := range c.Forks {
		dst = putPosition(dst, 19, end)
	}
	return closeAt(dst, mark)
}

// Decode reads the payload of an import command. It aliases b.
func (c *Import) Decode(b []byte) error {
	*c = Import{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Key.Tenant = f.string()
		case 2:
			c.Key.ClientID = f.string()
		case 3:
			c.Retained = f.bool()
		case 4:
			c.Source = f.uint()
		case 5:
			c.Entry = f.u32()
		case 6:
			c.Mode = ImportMode(f.max(255))
		case 7:
			c.Messages = append(c.Messages, f.importedMessage())
		case 8:
			c.Continues = f.bool()
		case 9:
			c.More = f.bool()
		case 10:
			c.Username = f.string()
		case 11:
			c.ExpiryS = f.u32()
		case 12:
			c.RemainingS = f.u32()
		case 13:
			sub, err := DecodeSubscription(f.bytes())
			if err != nil {
				return err
			}
			c.Subs = append(c.Subs, sub)
		case 14:
			c.FromBackup = f.bool()
		case 15:
			c.Into = ImportTarget(f.max(255))
		case 16:
			c.Base = f.uint()
		case 17:
			c.Now = int64(f.uint())
		case 18:
			c.Numbering = f.bytes()
		case 19:
			c.Forks = append(c.Forks, f.position())
		}
	}
	return f.err("import")
}

func (f *fields) importedMessage() (m ImportedMessage) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			m.Number = in.u32()
		case 2:
			m.Message = in.bytes()
		case 3:
			m.SubscriptionID = in.u32()
		case 4:
			m.State = ImportedState(in.max(255))
		case 5:
			m.PacketID = uint16(in.max(1<<16 - 1))
		case 6:
			m.Fingerprint = in.uint()
		case 7:
			m.DueMS = in.uint()
		case 8:
			m.Reason = in.u32()
		case 9:
			m.Failures = in.u32()
		case 10:
			m.DeadAt = int64(in.uint())
		case 11:
			m.Worker = in.string()
		case 12:
			m.Detail = in.string()
		}
	}
	f.bad = f.bad || in.bad
	return m
}

func keyOfImport(_ *KeyReader, b []byte) (Key, bool) {
	var c Import
	err := c.Decode(b)
	key := Key{Tenant: c.Key.Tenant, Name: c.Key.ClientID, IsTopic: c.Retained}
	if len(c.Messages) == 1 {
		key.Message = c.Messages[0].Message
	}
	return key, err == nil
}
