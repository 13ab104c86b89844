// Package mqtttest provides test vectors for the MQTT codec: packets with their encoding in each protocol
// version, and invalid input that a codec must reject. Only tests import it, and it must not depend on how
// the codec works. It has no goroutines and no locks.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
package mqtttest
