// Package probe tests a cluster as a client does. A probe connects to one node with a persistent session in one
// shard, subscribes, publishes with QoS 1, receives the message and deletes the session.
//
// The package uses only MQTT and the status of the admin API, so that its result is independent of the health
// checks. It must not import the cluster.
//
// All starts one goroutine for each node and at most eight for its probes, and joins them. There are no locks.
package probe
