package command

import "google.golang.org/protobuf/encoding/protowire"

// The beginnings of the subject of a ban.
const (
	BanClient = "client:" // a client id
	BanUser   = "user:"   // a user name
	BanAddr   = "addr:"   // a network, as netip.Prefix writes it
	BanTokens = "tokens:" // the tokens that a user got before the ban
)

// Ban keeps clients of a tenant out.
type Ban struct {
	Tenant, Subject, Reason string
	// CreatedAt and ExpiresAt are in unix ms of the proposer's clock. 0 as the expiry is never.
	CreatedAt, ExpiresAt int64
}

// Holds reports whether the ban is in force at a time in unix ms. b may be nil.
func (b *Ban) Holds(now int64) bool { return b != nil && (b.ExpiresAt == 0 || now < b.ExpiresAt) }

// EditBans lifts bans, and then adds or replaces others. A ban is lifted only if it is still as the command
// has it. Results: OK; Invalid.
type EditBans struct{ Lift, Put []Ban }

// Append adds the record: 1 tenant, 2 subject, 3 reason, 4 made at, 5 expiry. Stores share it.
func (b *Ban) Append(dst []byte) []byte {
	dst = putString(dst, 1, b.Tenant)
	dst = putString(dst, 2, b.Subject)
	dst = putString(dst, 3, b.Reason)
	dst = putUint(dst, 4, uint64(b.CreatedAt))
	return putUint(dst, 5, uint64(b.ExpiresAt))
}

// Decode reads what Append wrote. It aliases record.
func (b *Ban) Decode(record []byte) error {
	*b = Ban{}
	f := fields{b: record}
	for f.next() {
		switch f.num {
		case 1:
			b.Tenant = f.string()
		case 2:
			b.Subject = f.string()
		case 3:
			b.Reason = f.string()
		case 4:
			b.CreatedAt = int64(f.uint())
		case 5:
			b.ExpiresAt = int64(f.uint())
		}
	}
	return f.err("ban")
}

// AppendEditBans adds the command. Fields: 1 ban to lift, 2 ban to put. Both are repeated.
func AppendEditBans(dst []byte, c *EditBans) []byte {
	dst, mark := begin(dst, KindEditBans)
	for i, bans := range [][]Ban{c.Lift, c.Put} {
		for _, b := range bans {
			var m int
			dst, m = openField(dst, protowire.Number(1+i))
			dst = closeAt(b.Append(dst), m)
		}
	}
	return closeAt(dst, mark)
}

// Decode reads the payload of an edit-bans command. It aliases b.
func (c *EditBans) Decode(b []byte) error {
	*c = EditBans{}
	f, lists := fields{b: b}, []*[]Ban{1: &c.Lift, 2: &c.Put}
	for f.next() {
		if int(f.num) >= len(lists) {
			continue
		}
		var ban Ban
		if err := ban.Decode(f.bytes()); err != nil {
			return err
		}
		*lists[f.num] = append(*lists[f.num], ban)
	}
	return f.err("edit-bans")
}
