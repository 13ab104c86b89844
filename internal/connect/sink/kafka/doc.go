// Package kafka implements the Kafka target and the Kafka source.
//
// It must not depend on retry logic or dead letters. A source has one polling goroutine, which Close waits
// for. All other goroutines belong to the client library. The package has no locks.
package kafka
