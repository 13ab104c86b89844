// Package kafka is Kafka as a target and as a source.
//
// It must not know retries or dead letters. A source has one goroutine that polls, which Close joins; the
// others are the library's. It has no locks.
package kafka
