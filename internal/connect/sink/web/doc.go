// Package web implements the HTTP-based targets: webhooks, with or without CloudEvents, and InfluxDB.
//
// It must not depend on sources or retry logic. Its only goroutines are those of net/http, and it has no
// locks.
package web
