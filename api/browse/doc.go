// Package browse makes two more views of the lists that a node has: a search by a piece of text, and one
// level of the tree of retained topics. Both only page through a list. So they see what the list's query
// allows, and work with nodes of every version.
//
// # What it must not know
//
// HTTP, nodes and shards.
//
// # Goroutines and lock order
//
// It has neither.
package browse
