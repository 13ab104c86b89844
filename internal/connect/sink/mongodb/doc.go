// Package mongodb inserts documents with a journaled majority write concern. The message ID is the _id, so a
// redelivered message creates no second document. A different document with the same ID gets a longer _id.
//
// It must not know sources or retries. It has no locks, and Close stops the driver's goroutines.
package mongodb
