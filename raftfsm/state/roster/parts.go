package roster

import (
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// PartBytes bounds the records in one command, so that renewals of leases pass between the commands.
const PartBytes = 60 << 10

// Part returns how many of the records make the next command. It takes at least one, if there is one.
func Part[T any](records []T, encode func(*T, []byte) []byte) int {
	const framing = 4
	var buf []byte
	for i := range records {
		if buf = encode(&records[i], buf); i > 0 && len(buf)+i*framing > PartBytes {
			return i
		}
	}
	return len(records)
}

// EditCommands encodes an edit of any length. The commands must be committed in order.
func EditCommands(edit command.EditRules) (cmds [][]byte) {
	for rest := edit.Rules; len(cmds) == 0 || len(rest) > 0; {
		n := Part(rest, (*command.Rule).Append)
		edit.Rules, edit.More, rest = rest[:n], n < len(rest), rest[n:]
		cmds = append(cmds, command.AppendEditRules(nil, &edit))
		edit.Staged += uint32(n)
	}
	return cmds
}

// RestoreCommands bring the roster into another cluster. They replace the lists there, and the tenants,
// bans, users and predefined topics that have the same names or IDs. They must be committed in order.
func (r *Roster) RestoreCommands() (cmds [][]byte) {
	for _, t := range r.tenants.From("") {
		cmds = append(cmds, command.AppendPutTenant(nil, &command.PutTenant{Tenant: *t, Force: true}))
	}
	var bans []command.Ban
	for b := range r.AllBans() {
		bans = append(bans, *b)
	}
	for len(bans) > 0 {
		n := Part(bans, (*command.Ban).Append)
		cmds, bans = append(cmds, command.AppendEditBans(nil, &command.EditBans{Put: bans[:n]})), bans[n:]
	}
	for tenant, l := range r.lists.From("") {
		if l.Revision == 0 {
			continue // its first edit broke off, so it never was in force
		}
		edit := command.EditRules{Tenant: tenant, Force: true, Default: l.Default, AnyFilter: l.AnyFilter}
		for _, rule := range l.Rules {
			edit.Rules = append(edit.Rules, *rule)
		}
		cmds = append(cmds, EditCommands(edit)...)
	}
	users := make([]command.User, 0, r.users.Len())
	for _, u := range r.users.From("") {
		users = append(users, *u)
	}
	for len(users) > 0 {
		n := Part(users, (*command.User).Append)
		cmds = append(cmds, command.AppendPutUsers(nil, &command.PutUsers{Users: users[:n], Force: true}))
		users = users[n:]
	}
	return slices.Concat(cmds, r.topicCommands(), r.reservationCommands())
}
