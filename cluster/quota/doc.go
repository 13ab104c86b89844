// Package quota holds tenants to their limits, and counts what they use.
//
//   - book.go, account.go: what this node knows of each tenant. An account is the seat of its connections.
//   - places.go, rate.go: connections and rates, which gateways count.
//   - report.go, ledger.go: the control leader divides both among the gateways, in memory.
//   - stored.go: sessions, subscriptions and bytes, which shards count.
//   - logins.go: clients that log in too often.
//
// A quota never hinders a failover: where nobody answers, the client is let in. DESIGN.md has the reasons.
//
// # What it must not know
//
// Who a client is, and where a message goes.
//
// # Goroutines
//
// One reports to the control leader. It sends nothing while no tenant has a quota that gateways count.
//
// # Lock order
//
// Book.mu, then account.mu, then rate.mu. stored.turn is held while shards are asked, and comes before
// stored.mu. The other locks are leaves.
package quota
