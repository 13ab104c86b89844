// Package testkit has the helpers that tests of every layer share: one that polls for a condition, and one
// that makes certificates. Both work inside testing/synctest.
//
// It depends only on the standard library, starts no goroutines and has no locks.
package testkit
