// Package filterset stores the set of topic filters that one connection has subscribed to.
//
// It treats filters as opaque strings; package router matches them. It has no goroutines and no locks.
package filterset
