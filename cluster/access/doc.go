// Package access keeps a node in line with the tenants, users, rules and bans of the control group, and changes them.
//
// # What it owns
//
//   - the revision by which the node decides, and the review of connections after a change;
//   - changes by operators, with their limits, and the wait for the other nodes;
//   - the removal of a user, which ends its sessions in all shards before its name is free;
//   - the deletion of what a removed tenant has left, in small steps;
//   - the replacement of foreign hashes after a login;
//   - the exchange of proofs for right passwords with the other nodes;
//   - the sentences that say which rule has decided.
//
// DESIGN.md has the choices and their reasons.
//
// # What it must not know
//
// HTTP, the command line, and how a command reaches a leader. It asks its [Host].
//
// # Goroutines
//
// [Keeper.Start] begins five, which end with the node: follow, reviewConnections, finishRemovals,
// dropRemovedTenants and rehash.
// They sleep while nothing changes. A change by an operator has one more for each node, for a second at most.
//
// Each external backend of the chain has one, too. Where clients log in with passwords, collectProofs asks
// one other node each second.
//
// # Lock order
//
// Keeper.mu is a leaf.
package access
