// Package loadconn opens the many TCP connections of a load generator, at a low cost to a broker on the same machine.
//
// It must not depend on MQTT or on the command line. It has no goroutines and no locks.
package loadconn
