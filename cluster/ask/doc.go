// Package ask puts a question to a node and waits for the answer. A question to this node itself takes no
// network. The numbers of all questions stand in wire/questions.go, and each room registers the functions
// that answer its own.
//
// # What it must not know
//
// What a question means, and who leads a group. Package group asks leaders.
//
// # Goroutines
//
// One runs for each question of another node, until it is answered. Its context ends after Timeout.
//
// # Lock order
//
// It has no locks.
package ask
