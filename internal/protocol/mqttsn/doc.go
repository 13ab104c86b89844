// Package mqttsn encodes and decodes the packets of MQTT-SN 1.2, including the forwarder encapsulation. Section
// numbers in this package refer to "MQTT For Sensor Networks (MQTT-SN) Protocol Specification, Version 1.2".
//
// The codec checks the layout of a packet, not its meaning. An unknown protocol ID, an empty client ID, a
// message ID of 0 and a topic name that is not UTF-8 all decode, so that the receiver can answer with the right
// return code. Flags that a packet type does not use are ignored, because clients set them at random.
//
// The package imports nothing else from this module, and has no goroutines or locks.
package mqttsn
