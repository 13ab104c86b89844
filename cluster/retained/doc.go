// Package retained reads retained messages. It asks each shard that may hold matches, here or at its leader
// (shard.go), and merges the answers into pages in the order of topics (reader.go).
//
// # What it must not know
//
// The clients that read, and the way in which messages are stored. See gateway/retained.go and
// gateway/topic_order.go.
//
// # Goroutines
//
// A read has one for each shard, and joins them.
//
// # Lock order
//
// It has no locks.
package retained
