// Package statetest provides an in-memory state.Store for tests of the state machines and of the packages
// that use them. Like the real store, it keeps its keys sorted and copies data on both writes and reads.
//
// It has no goroutines. One mutex guards the data.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
package statetest
