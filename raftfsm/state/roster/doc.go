// Package roster is the part of the control machine that holds tenants, users, access rules and bans.
//
// A [Roster] is an immutable value. A command makes the next one, which shares almost everything with it. The
// command tells a [Journal] which records it has changed. So neither a change, a write-back nor a digest
// looks at all users.
//
// # Records
//
//	a                 the two revisions
//	l tenant          a list: revision, last id, default, any filter, draft, ids in force, ids staged
//	r tenant 0 id     a rule (command.Rule)
//	u tenant 0 name   a user (command.User)
//	t id              a tenant (command.Tenant)
//	b tenant 0 who    a ban (command.Ban)
//
// A roster that was never changed has no record. It adds nothing to the digest, so nodes below feature
// level 7 compute the same one.
//
// # What it must not know
//
// What a hash or a topic means, and how many users or rules are allowed: proposers check that. The package
// has no clock, no random numbers, no goroutines and no locks.
package roster
