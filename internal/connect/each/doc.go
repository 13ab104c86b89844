// Package each makes several records of one message, for any target.
//
// Its Sink wraps that of the target, so the flow still sees one record for each message. That record is stored
// when all of its items are, and rejected when one of them is. One goroutine uses a Sink.
package each
