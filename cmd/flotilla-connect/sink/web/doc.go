// Package web has the targets that speak HTTP: webhooks, with or without CloudEvents, and InfluxDB.
//
// It must not know sources or retries. Its only goroutines are those of net/http. It has no locks.
package web
