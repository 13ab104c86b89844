// Package filterset has the set of topic filters that one connection has subscribed to.
//
// It does not know what a filter means: package router matches them. It has no goroutines and no locks.
package filterset
