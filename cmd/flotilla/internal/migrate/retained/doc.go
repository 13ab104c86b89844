// Package retained reads the retained messages of a broker over MQTT, copies them to a cluster, and compares the
// two. It knows nothing about flags, output formats or the admin API. DESIGN.md of cmd/flotilla explains how it
// decides that it has read everything.
//
// It starts no goroutines besides those of its MQTT client. It has one connection to a broker at a time, because
// a broker may replace the client ID with the user name. The only lock is conn.mu.
package retained
