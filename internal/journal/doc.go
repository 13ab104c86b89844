// Package journal keeps a history of clients, messages and events on a node's disk, and answers queries about
// it. It is bounded in size and age, never fsyncs, and never blocks a caller: it drops records instead and
// reports the gap. DESIGN.md gives the reasons and the file format.
//
// The package knows nothing of the cluster, and imports only router, for topic filters. Nothing that the
// broker guarantees depends on it.
//
// # Files
//
//   - record.go has the types that callers use, and journal.go the configuration and the life cycle.
//   - append.go is the hot path. It sorts records into the streams of stream.go and buffers them.
//   - writer.go drains the buffers into files, and trim.go deletes files.
//   - encode.go, segment.go and index.go are the file format. load.go opens and repairs existing files.
//   - state.go persists the running time and the gaps of gaps.go.
//   - query.go searches the files for what filter.go selects, and results.go collects a page.
//
// # Goroutines and locks
//
// Start launches one goroutine, the writer, which alone changes files. Close and Abort join it. A query runs
// on the goroutine of its caller.
//
// A stripe's lock protects its buffers. Journal.mu protects the list of segments, the open segments and the
// gaps. The two are never nested, and neither is held during I/O. Append takes only a stripe's lock.
package journal
