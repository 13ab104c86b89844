package command

import (
	"google.golang.org/protobuf/encoding/protowire"
)

// begin frames a command: kind, the bit "may be ignored", length, payload.
func begin(dst []byte, k Kind) ([]byte, int) {
	return open(protowire.AppendVarint(dst, uint64(k)<<1))
}

// Fields of a session reference, shared by all commands that carry one:
// 1 tenant, 2 client id, 3 epoch.
func putRef(dst []byte, r *SessionRef) []byte {
	dst = putString(dst, 1, r.Tenant)
	dst = putString(dst, 2, r.ClientID)
	return putUint(dst, 3, r.Epoch)
}

func (f *fields) ref(r *SessionRef) {
	switch f.num {
	case 1:
		r.Tenant = f.string()
	case 2:
		r.ClientID = f.string()
	case 3:
		r.Epoch = f.uint()
	}
}

// AppendConnect adds the command. Fields: 1 tenant, 2 client id, 3 node,
// 4 incarnation, 5 token, 6 clean start, 7 expiry, 8 receive maximum, 9 version,
// 10 user name, 11 will {1 message, 2 delay}, 12 connected at, 13 same user,
// 14 share room.
func AppendConnect(dst []byte, c *Connect) []byte {
	dst, mark := begin(dst, KindConnect)
	dst = putString(dst, 1, c.Key.Tenant)
	dst = putString(dst, 2, c.Key.ClientID)
	dst = putString(dst, 3, c.Node)
	dst = putUint(dst, 4, c.Incarnation)
	dst = putUint(dst, 5, c.Token)
	dst = putBool(dst, 6, c.CleanStart)
	dst = putUint(dst, 7, uint64(c.ExpiryS))
	dst = putUint(dst, 8, uint64(c.ReceiveMax))
	dst = putUint(dst, 9, uint64(c.Version))
	dst = putString(dst, 10, c.Username)
	if c.HasWill {
		var w int
		dst, w = openField(dst, 11)
		dst = putBytes(dst, 1, c.Will.Message)
		dst = putUint(dst, 2, uint64(c.Will.DelayS))
		dst = closeAt(dst, w)
	}
	dst = putUint(dst, 12, uint64(c.ConnectedAt))
	dst = putBool(dst, 13, c.SameUser)
	dst = putUint(dst, 14, uint64(c.ShareRoom))
	dst = putUint(dst, 15, c.Since)
	dst = putBool(dst, 17, c.KeepInbox)
	dst = putBool(dst, 18, c.AskFirst)
	dst = putBool(dst, 19, c.Released)
	dst = putBool(dst, 20, c.DueWill)
	dst = putBool(dst, 21, c.AskEnd)
	dst = putBool(dst, 22, c.SN)
	dst = putBool(dst, 23, c.DropWill)
	dst = putBool(dst, 24, c.Wake)
	dst = putUint(dst, 25, uint64(c.MaxPacket))
	dst = putBool(dst, 26, c.SeparateCopies)
	dst = putUint(dst, 27, uint64(c.AgeMS))
	dst = putUint(dst, 28, uint64(c.OpenedAt))
	dst = putBool(dst, 29, c.RefuseNew)
	dst = putGrace(dst, 30, c.Grace)
	dst = putBool(dst, 32, c.PrevLost)
	return closeAt(dst, mark)
}

// Decode reads the payload of a connect command. It aliases b.
func (c *Connect) Decode(b []byte) error {
	*c = Connect{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Key.Tenant = f.string()
		case 2:
			c.Key.ClientID = f.string()
		case 3:
			c.Node = f.string()
		case 4:
			c.Incarnation = f.uint()
		case 5:
			c.Token = f.uint()
		case 6:
			c.CleanStart = f.bool()
		case 7:
			c.ExpiryS = f.u32()
		case 8:
			c.ReceiveMax = uint16(f.max(1<<16 - 1))
		case 9:
			c.Version = byte(f.max(1<<8 - 1))
		case 10:
			c.Username = f.string()
		case 11:
			c.HasWill = true
			w := fields{b: f.bytes()}
			for w.next() {
				switch w.num {
				case 1:
					c.Will.Message = w.bytes()
				case 2:
					c.Will.DelayS = w.u32()
				}
			}
			f.bad = f.bad || w.bad
		case 12:
			c.ConnectedAt = int64(f.uint())
		case 13:
			c.SameUser = f.bool()
		case 14:
			c.ShareRoom = uint16(f.max(1<<16 - 1))
		case 15:
			c.Since = f.uint()
		case 17:
			c.KeepInbox = f.bool()
		case 18:
			c.AskFirst = f.bool()
		case 19:
			c.Released = f.bool()
		case 20:
			c.DueWill = f.bool()
		case 21:
			c.AskEnd = f.bool()
		case 22:
			c.SN = f.bool()
		case 23:
			c.DropWill = f.bool()
		case 24:
			c.Wake = f.bool()
		case 25:
			c.MaxPacket = f.u32()
		case 26:
			c.SeparateCopies = f.bool()
		case 27:
			c.AgeMS = f.u32()
		case 28:
			c.OpenedAt = int64(f.uint())
		case 29:
			c.RefuseNew = f.bool()
		case 30:
			c.Grace = f.grace()
		case 32:
			c.PrevLost = f.bool()
		}
	}
	return f.err("connect")
}

// AppendDisconnect adds the command. Fields: reference, 4 reason, 5 has expiry,
// 6 expiry, 7 sent to, 8 tell left, 9 marks, 10 cause, 11 time, 12 sleep duration, 13 end sleep, 14 unfinished.
func AppendDisconnect(dst []byte, d *Disconnect) []byte {
	dst, mark := begin(dst, KindDisconnect)
	dst = putRef(dst, &d.Ref)
	dst = putUint(dst, 4, uint64(d.Reason))
	dst = putBool(dst, 5, d.HasExpiry)
	dst = putUint(dst, 6, uint64(d.ExpiryS))
	dst = putUint(dst, 7, d.SentTo)
	dst = putBool(dst, 8, d.TellLeft)
	dst = putMarks(dst, 9, d.Marks)
	dst = putString(dst, 10, d.Cause)
	dst = putUint(dst, 11, uint64(d.At))
	dst = putUint(dst, 12, uint64(d.SleepS))
	dst = putBool(dst, 13, d.EndSleep)
	dst = putBool(dst, 14, d.Unfinished)
	dst = putGrace(dst, 15, d.Grace)
	return closeAt(dst, mark)
}

// Decode reads the payload of a disconnect command. It aliases b.
func (d *Disconnect) Decode(b []byte) error {
	*d = Disconnect{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			d.Reason = DisconnectReason(f.u32())
		case 5:
			d.HasExpiry = f.bool()
		case 6:
			d.ExpiryS = f.u32()
		case 7:
			d.SentTo = f.uint()
		case 8:
			d.TellLeft = f.bool()
		case 9:
			d.Marks = f.marks()
		case 10:
			d.Cause = f.string()
		case 11:
			d.At = int64(f.uint())
		case 12:
			d.SleepS = f.u32()
		case 13:
			d.EndSleep = f.bool()
		case 14:
			d.Unfinished = f.bool()
		case 15:
			d.Grace = f.grace()
		default:
			f.ref(&d.Ref)
		}
	}
	return f.err("disconnect")
}

// putMarks writes pairs of shard and id.
func putMarks(dst []byte, num protowire.Number, marks []Mark) []byte {
	if len(marks) == 0 {
		return dst
	}
	dst, m := openField(dst, num)
	for _, at := range marks {
		dst = protowire.AppendVarint(protowire.AppendVarint(dst, uint64(at.Shard)), at.ID)
	}
	return closeAt(dst, m)
}

func (f *fields) marks() (out []Mark) {
	for b := f.bytes(); len(b) > 0; {
		shard, n := protowire.ConsumeVarint(b)
		if n < 0 || shard > 1<<32-1 {
			f.bad = true
			return nil
		}
		id, k := protowire.ConsumeVarint(b[n:])
		if k < 0 {
			f.bad = true
			return nil
		}
		out, b = append(out, Mark{Shard: uint32(shard), ID: id}), b[n+k:]
	}
	return out
}

// Bits of a subscription: QoS, then the options.
const (
	subQoS      = 0x3
	subNoLocal  = 0x4
	subRAP      = 0x8
	subHandling = 4 // shift
	subInbox    = 0x40
)

// AppendSubscription adds a subscription as a message of its own: 1 filter,
// 2 option bits, 3 identifier, 4 identify, 5 has keep, 6 keep, 7 strategy, 8 user name, 9 partitions,
// 10 cursor, 11 time of the suspension.
// Commands, results and stores share it.
func AppendSubscription(dst []byte, s *Subscription) []byte {
	dst = putString(dst, 1, s.Filter)
	bits := uint64(s.QoS & subQoS)
	if s.NoLocal {
		bits |= subNoLocal
	}
	if s.RetainAsPublished {
		bits |= subRAP
	}
	bits |= uint64(s.RetainHandling&3) << subHandling
	if s.Inbox {
		bits |= subInbox
	}
	dst = putUint(dst, 2, bits)
	dst = putUint(dst, 3, uint64(s.ID))
	dst = putBool(dst, 4, s.Terms.Identify)
	dst = putBool(dst, 5, s.Terms.HasKeep)
	dst = putUint(dst, 6, uint64(s.Terms.KeepS))
	dst = putUint(dst, 7, uint64(s.Terms.Strategy))
	dst = putBool(dst, 8, s.Terms.Username)
	dst = putUint(dst, 9, uint64(s.Terms.Partitions))
	dst = putString(dst, 10, s.Cursor)
	return putUint(dst, 11, uint64(s.SuspendedAt))
}

// DecodeSubscription reads what AppendSubscription wrote. It aliases b.
func DecodeSubscription(b []byte) (Subscription, error) {
	var s Subscription
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			s.Filter = f.string()
		case 2:
			bits := f.max(0x7f)
			s.QoS = byte(bits & subQoS)
			s.NoLocal = bits&subNoLocal != 0
			s.RetainAsPublished = bits&subRAP != 0
			s.RetainHandling = byte(bits>>subHandling) & 3
			s.Inbox = bits&subInbox != 0
			if s.QoS == 3 || s.RetainHandling == 3 {
				f.bad = true
			}
		case 3:
			s.ID = f.u32()
		case 4:
			s.Terms.Identify = f.bool()
		case 5:
			s.Terms.HasKeep = f.bool()
		case 6:
			s.Terms.KeepS = f.u32()
		case 7:
			s.Terms.Strategy = ShareStrategy(f.max(uint64(ShareHashTopic)))
		case 8:
			s.Terms.Username = f.bool()
		case 9:
			s.Terms.Partitions = uint16(f.max(1<<16 - 1))
		case 10:
			s.Cursor = f.string()
		case 11:
			s.SuspendedAt = int64(f.uint())
		}
	}
	return s, f.err("subscription")
}

// AppendSubscribe adds the command. Fields: reference, 4 subscription (repeated),
// 5 replay, 6 share room, 7 refuse new.
func AppendSubscribe(dst []byte, s *Subscribe) []byte {
	dst, mark := begin(dst, KindSubscribe)
	dst = putRef(dst, &s.Ref)
	for i := range s.Subs {
		var m int
		dst, m = openField(dst, 4)
		dst = AppendSubscription(dst, &s.Subs[i])
		dst = closeAt(dst, m)
	}
	dst = putBool(dst, 5, s.Replay)
	dst = putUint(dst, 6, uint64(s.ShareRoom))
	dst = putBool(dst, 7, s.RefuseNew)
	return closeAt(dst, mark)
}

// Decode reads the payload of a subscribe command, reusing s.Subs. It aliases b.
func (s *Subscribe) Decode(b []byte) error {
	*s = Subscribe{Subs: s.Subs[:0]}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			sub, err := DecodeSubscription(f.bytes())
			if err != nil {
				return err
			}
			s.Subs = append(s.Subs, sub)
		case 5:
			s.Replay = f.bool()
		case 6:
			s.ShareRoom = uint16(f.max(1<<16 - 1))
		case 7:
			s.RefuseNew = f.bool()
		default:
			f.ref(&s.Ref)
		}
	}
	return f.err("subscribe")
}

// AppendUnsubscribe adds the command. Fields: reference, 4 filter (repeated), 5 step, 6 time, 7 share room.
func AppendUnsubscribe(dst []byte, u *Unsubscribe) []byte {
	dst, mark := begin(dst, KindUnsubscribe)
	dst = putRef(dst, &u.Ref)
	for _, filter := range u.Filters {
		dst = protowire.AppendTag(dst, 4, protowire.BytesType)
		dst = protowire.AppendString(dst, filter)
	}
	dst = putUint(dst, 5, uint64(u.Step))
	dst = putUint(dst, 6, uint64(u.At))
	dst = putUint(dst, 7, uint64(u.ShareRoom))
	return closeAt(dst, mark)
}

// Decode reads the payload of an unsubscribe command, reusing u.Filters. It aliases b.
func (u *Unsubscribe) Decode(b []byte) error {
	*u = Unsubscribe{Filters: u.Filters[:0]}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			u.Filters = append(u.Filters, f.string())
		case 5:
			u.Step = SuspensionStep(f.u32())
		case 6:
			u.At = int64(f.uint())
		case 7:
			u.ShareRoom = uint16(f.max(1<<16 - 1))
		default:
			f.ref(&u.Ref)
		}
	}
	return f.err("unsubscribe")
}

// AppendAck adds the command. Fields: reference, 4 sent to, 5 done, 6 received, 7 window, 8 share room,
// 9 claim to, 10 failure. Done and Received must be sorted and start at 1 or above.
func AppendAck(dst []byte, a *Ack) []byte {
	dst, mark := begin(dst, KindAck)
	dst = putRef(dst, &a.Ref)
	dst = putUint(dst, 4, a.SentTo)
	dst = appendRanges(dst, 5, a.Done)
	dst = appendRanges(dst, 6, a.Received)
	dst = putUint(dst, 7, uint64(a.Window))
	dst = putUint(dst, 8, uint64(a.ShareRoom))
	dst = putUint(dst, 9, a.ClaimTo)
	dst = putUint(dst, 10, uint64(a.Failure))
	dst = putBool(dst, 11, a.Progress)
	return closeAt(putOutcomes(dst, a.Commands), mark)
}

// Decode reads the payload of an ack command, reusing its slices. It aliases b.
func (a *Ack) Decode(b []byte) error {
	*a = Ack{Done: a.Done[:0], Received: a.Received[:0], Commands: a.Commands[:0]}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			a.SentTo = f.uint()
		case 5:
			a.Done = f.ranges(a.Done[:0])
		case 6:
			a.Received = f.ranges(a.Received[:0])
		case 7:
			a.Window = uint16(f.max(1<<16 - 1))
		case 8:
			a.ShareRoom = uint16(f.max(1<<16 - 1))
		case 9:
			a.ClaimTo = f.uint()
		case 10:
			a.Failure = Failure(f.u32())
		case 11:
			a.Progress = f.bool()
		case 12:
			a.Commands = append(a.Commands, f.outcome())
		default:
			f.ref(&a.Ref)
		}
	}
	return f.err("ack")
}
