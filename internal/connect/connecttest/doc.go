// Package connecttest has what the tests of the connector packages share: connector files, records, and a
// scripted MQTT broker on loopback.
//
// Only tests import it. It must not know any target. A Broker has one goroutine that accepts and one for each
// connection, and the cleanup of the test joins them. Broker.mu is a leaf.
package connecttest
