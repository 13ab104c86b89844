// Package roster holds the authentication and authorization state of the control group: tenants, users, ACL
// rules and bans. It also holds the predefined MQTT-SN topics, which belong to tenants in the same way.
//
// A [Roster] is immutable. Applying a command produces a new one that shares most of its memory with the old
// one, and reports the changed records to a [Journal]. Changes, flushes and digests therefore never iterate
// over all users.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Records
//
//	a                 the two revisions
//	l tenant          a rule list: revision, last id, default, any filter, draft, active ids, staged ids
//	r tenant 0 id     a rule (command.Rule)
//	u tenant 0 name   a user (command.User)
//	t id              a tenant (command.Tenant)
//	b tenant 0 who    a ban (command.Ban)
//	p tenant 0 id     a predefined topic (command.PredefinedTopic)
//	q tenant 0 filter a reserved queue (command.Reservation)
//
// A roster that was never changed has no records. It adds nothing to the digest, so nodes below feature level
// 7 compute the same digest.
//
// # Out of scope
//
// The package does not interpret password hashes or topics, and does not limit the number of users or rules;
// proposers check those. It uses no clock, random numbers, goroutines or locks.
package roster
