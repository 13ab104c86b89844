// Package queue implements the MQTT sources: a connector's shared subscriptions in the cluster, or a session
// on another broker.
//
// It requests message ids and a persistent shared subscription, copies retained messages, and keeps reading
// the queues of filters that were removed from a connector.
//
// The package must not depend on rules or targets. In addition to those of mqttc, a connection has up to two
// goroutines: one renews its subscriptions, and one manages the queues of former filters. Close waits for
// both. No other lock is acquired while either mutex is held.
package queue
