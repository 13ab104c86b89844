// Package flow moves messages from a source to a sink with at-least-once delivery: it acknowledges a message
// only after the message was stored, filtered out, or saved as a dead letter.
//
//	source ─► Window ─► rule ─► batch ─► Sink.Store ─► dead letters ─► Feed.Ack, in order
//
// A failed batch is split in half and retried. A poison message, one that keeps failing on its own while
// later messages succeed, becomes a dead letter; isolate.go has the details.
//
// The package must not depend on any protocol. It starts no goroutines: the caller runs each Session in one
// goroutine, and the source fills the Window from another. No other lock is acquired while a lock of Window,
// Brake or Session is held.
package flow
