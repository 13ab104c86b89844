package roster

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// footprints has what a node's heap needs for each kind of record: a fixed number of bytes, and some for each byte of
// the record's key and value. The figures of a rule include its compiled form.
var footprints = map[byte]struct{ fixed, perKeyByte, perValueByte int }{
	keyBan:         {130, 1, 1},
	keyList:        {400, 1, 1},
	keyTopic:       {200, 1, 2},
	keyReservation: {130, 1, 1},
	keyRule:        {160, 0, 12},
	keyTenant:      {260, 1, 1},
	keyUser:        {220, 1, 1},
}

// Footprint estimates the bytes of heap that a record takes on each node. A nil value takes none. No result of a
// command depends on the estimate.
func Footprint(key string, value []byte) int64 {
	if value == nil {
		return 0
	}
	f := footprints[key[0]]
	return int64(f.fixed + f.perKeyByte*len(key) + f.perValueByte*len(value))
}

// UserFootprint is the Footprint of a user.
func UserFootprint(u *command.User) int64 { return Footprint(userKey(u.Tenant, u.Name), u.Append(nil)) }

// RuleFootprint is the Footprint of a rule.
func RuleFootprint(r *command.Rule) int64 { return Footprint(string(keyRule), r.Append([]byte{})) }
