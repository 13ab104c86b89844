// Package link manages a connection to a configured MQTT broker: it selects a node, logs in, subscribes and
// publishes batches. Sources, targets and dead letters all use it.
//
// It must not depend on rules or retry logic. Its only goroutines are those of mqttc, and it has no locks.
package link
