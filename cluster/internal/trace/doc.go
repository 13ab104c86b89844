// Package trace implements live traces: it selects packets on every node, decodes them without their
// secrets, and merges them into one stream on the node that serves the API request.
//
// A trace has no replicated state. The serving node polls every member. The first poll creates a capture
// there, and each poll renews its lease, so a capture ends by itself when the serving node is gone. A poll
// acknowledges the records of the previous reply, so a lost reply loses nothing.
//
// The package does not know HTTP, roles or the size limit of a trace. Package api handles those.
//
// # Queues
//
// A capture holds at most captureBytes of records. When it is full, it drops records, counts them, and reports
// the count at their position. The serving node holds one reply per member, and stops fetching while the
// reader is behind. Nothing ever blocks a client.
//
// # Goroutines
//
// A stream has one follower for each member, and one goroutine that starts and ends them. They exit when the
// stream is closed or the node stops, and Close waits for them.
//
// # Locks
//
// Service.mu guards the set of captures, capture.mu the records of one, and exchanges.mu its packet
// identifiers. They are never held together or across an RPC. Observe takes the last two under the lock of a
// connection.
package trace
