// Package browse builds two views on a node's lists: a text search, and one level of the tree of retained
// topics. Both only page through an existing list, so they see only what its query allows and work with nodes
// of every version.
//
// # What it must not know
//
// HTTP, nodes and shards.
//
// # Goroutines and lock order
//
// The package has no goroutines or locks.
package browse
