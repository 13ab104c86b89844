package mqttsn

import "errors"

// Every error of this package wraps one of these.
var (
	// ErrLength means that the length field disagrees with the datagram, or is wrong for the packet type.
	ErrLength = errors.New("wrong MQTT-SN packet length")
	// ErrType means that the packet type is reserved, or that an encapsulation contains another.
	ErrType = errors.New("unknown MQTT-SN packet type")
	// ErrMalformed means that a field has a value that the specification reserves or forbids.
	ErrMalformed = errors.New("malformed MQTT-SN packet")
	// ErrTooLarge means that a packet does not fit its length field.
	ErrTooLarge = errors.New("MQTT-SN packet too large")
)
