// Package publish decides which path a message takes, where it goes, and when it may start.
//
//   - plan.go: the path of every kind of message. Read it first.
//   - targets.go: the shards and nodes that get a message.
//   - sequencer.go, queue.go: the order of messages (I4).
//   - turn.go, order_key.go: the order of the messages that have the same order key of a queue (I56).
//   - flow.go: the messages of one connection, for which its will and its successor wait.
//   - fence.go: the order of the messages that a new leader sends again.
//
// The package does no I/O, and knows nothing about lanes, leases or sockets. A Sender acts on its decisions.
//
// # Goroutines
//
// A queue advances on the goroutine that has added a message or reported a result. A step that may block gets a
// goroutine from Node.Go.
//
// # Locks
//
// The lock of a stripe is acquired before that of turns. No other locks are nested, and none is held during a call of
// a Sender or a callback.
package publish
