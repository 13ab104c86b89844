// Package quota enforces tenant quotas and measures tenant usage.
//
//   - book.go, account.go: this node's state for each tenant. Each connection refers to the account of its
//     tenant.
//   - places.go, rate.go: connection slots and rates, which gateways count.
//   - report.go, ledger.go: the control leader's in-memory division of both among the gateways.
//   - stored.go: sessions, subscriptions and bytes, which shards count.
//   - returning.go: what clients have deleted and may restore at a limit.
//   - logins.go: the login rate limit per client.
//
// Quotas fail open, so that they never delay a failover: if a quota request gets no reply, the client is
// admitted. The package neither authenticates clients nor routes messages. DESIGN.md records the design
// decisions.
//
// # Goroutines
//
// One goroutine reports usage to the control leader. It sends nothing while no tenant has a quota that
// gateways count.
//
// # Locks
//
// The lock order is Book.mu, account.mu, rate.mu. stored.turn is held while shards are queried, and is
// acquired before stored.mu. No lock is acquired while any of the remaining locks is held.
package quota
