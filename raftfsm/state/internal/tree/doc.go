// Package tree implements a copy-on-write ordered map. A change copies one path from the root and shares all
// other nodes, so readers can keep using their version without a lock.
//
// It is an AVL tree and uses no random numbers, so deterministic state machines may use it. The package does
// not depend on the broker, and has no goroutines and no locks.
package tree
