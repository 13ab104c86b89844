// Package tree is an ordered map that is copied on write. A change copies one path from the root and shares
// all other nodes, so readers keep the version that they have without a lock.
//
// The tree is balanced by height (AVL). It uses no random numbers, so state machines may use it. The package
// knows nothing of the broker, and has no goroutines and no locks.
package tree
