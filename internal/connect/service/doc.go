// Package service assembles connectors and manages their lifecycle: start, reload, stop, status and metrics.
//
// It must not depend on the command line. Run starts one goroutine for the HTTP server. Each connector has
// one goroutine per session, and one that waits for the connector it replaces to stop and then maintains its
// dead letter session. Run waits for all of them. Service.mu is acquired before any lock of package flow or
// package queue.
package service
