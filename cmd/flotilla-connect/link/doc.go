// Package link connects to a broker of the configuration: it chooses a node, logs in, subscribes and
// publishes batches. Sources, targets and dead letters share it.
//
// It must not know rules or retries. Its only goroutines are those of mqttc. It has no locks.
package link
