// Package service puts connectors together and runs them: start, reload, stop, status and metrics.
//
// It must not know the command line. Run has one goroutine for HTTP. Each connector has one that waits for
// its predecessor and then tends its dead letters, and one for each session. Run joins them all. Service.mu
// comes before the locks of package flow and package queue.
package service
