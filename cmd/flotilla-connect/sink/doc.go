// Package sink is the contract between a connector's flow and its target: records, and the kinds of failure.
// The packages below it are the targets.
//
// A plain error means that the target is away. Reject blames a message. Refuse blames the connector.
//
// It must not know sources or retries. It has no goroutines and no locks.
package sink
