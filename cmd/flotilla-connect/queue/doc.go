// Package queue is MQTT as a source: the shares of a connector in the cluster, or a session at another
// broker.
//
// It asks for ids and for a queue that outlives its members, copies retained messages, and reads the queues
// of filters that a connector no longer has.
//
// It must not know rules or targets. A connection has up to two goroutines beside those of mqttc: one renews
// its subscriptions, and one tends former queues. Close joins them. Both mutexes are leaves.
package queue
