// Package sink defines the interface between a connector's flow and its target: the records, and the classes
// of error. Its subpackages implement the targets.
//
// Reject reports that a message is at fault, and Refuse that the connector's configuration or permissions
// are. BusyError reports a temporary overload. Unreachable means that the target received no message. Any
// other error has an unknown cause, which package flow determines by experiment.
//
// The package must not depend on sources or retry logic. It has no goroutines and no locks.
package sink
