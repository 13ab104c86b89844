// Package retained reads retained messages. It queries each shard that may hold matches, either locally or on
// the shard's leader (shard.go), and merges the results into pages that are sorted by topic (reader.go).
//
// The package neither stores messages nor delivers them to clients; see gateway/retained.go and
// gateway/outgoing.go.
//
// # Goroutines
//
// A read starts one goroutine for each shard without a local replica. One per shard requests the read indexes,
// and one runs the rounds over all shards.
//
// # Locks
//
// The package has no locks.
package retained
