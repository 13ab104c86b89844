// Package trace implements live traces: it selects packets on every node, decodes them without their
// secrets, and merges them into one stream on the node that serves the API request.
//
// A trace has no replicated state. The serving node polls every member. The first poll creates a capture
// there, and each poll renews its lease, so a capture ends by itself when the serving node is gone. A poll
// acknowledges the records of the previous reply, so a lost reply loses nothing.
//
// A topic watch is a trace of accepted messages instead of packets. It feeds the dashboard's topic explorer, and
// DESIGN.md describes it.
//
// The package does not know HTTP, roles or the size limit of a trace. Package api handles those.
//
// # Queues
//
// A capture holds at most captureBytes of records. When it is full, it drops records, counts them, and reports
// the count at their position. The serving node holds one reply per member, and stops fetching while the
// reader is behind. Nothing ever blocks a client.
//
// The sampler of a topic watch holds at most samplerBytes. It replaces older messages of a topic, then shortens
// payloads, and at last drops and counts the messages of further topics.
//
// # Goroutines
//
// A stream has one follower for each member, and one goroutine that starts and ends them. A topic watch has
// another one that lists retained messages. They exit when the stream is closed or the node stops, and
// Close waits for them.
//
// # Locks
//
// Service.mu guards the set of captures, capture.mu the records of one, and exchanges.mu its packet
// identifiers. They are never held together or across an RPC. Observe takes the last two under the lock of a
// connection. sampler.mu guards the queue of a topic watch, and is the only lock that its publishers take. It may be
// taken under capture.mu.
package trace
