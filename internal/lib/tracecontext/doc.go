// Package tracecontext parses W3C Trace Context, and carries that of an HTTP request to the messages that the
// request publishes.
//
// It depends only on the standard library, and has no goroutines and no locks.
package tracecontext
