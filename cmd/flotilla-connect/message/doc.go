// Package message is what passes through a connector: a publish with its id, its time and its publisher.
//
// It must not know sources, rules or targets. It has no goroutines and no locks.
package message
