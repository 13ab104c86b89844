// Package access enforces and changes the tenants, users, ACL rules and bans that the control group stores.
//
// It is responsible for:
//
//   - tracking the revision that the node enforces, and rechecking connections after a change;
//   - validating changes from operators, and waiting until the other nodes enforce them;
//   - removing a user, which deletes its sessions in all shards before the name can be reused;
//   - deleting the data of a removed tenant, in small steps;
//   - replacing an imported password hash after a successful login;
//   - storing and looking up pre-shared keys and predefined MQTT-SN topics;
//   - sharing the cache of verified passwords with the other nodes;
//   - explaining which rule allowed or denied an action.
//
// The package knows nothing about HTTP or the command line, and reaches leaders only through its [Host].
// DESIGN.md records the design decisions.
//
// # Goroutines
//
// [Keeper.Start] starts five goroutines that run until the node stops: follow, reviewConnections,
// finishRemovals, dropRemovedTenants and rehash. They sleep while nothing changes. A change from an operator
// starts one more per node, for at most a second.
//
// Each external backend in the authentication chain also has a goroutine. If clients log in with passwords,
// collectProofs polls one other node each second.
//
// # Locks
//
// No other lock is acquired while Keeper.mu is held.
package access
