package sn

import (
	"errors"

	"github.com/flotilla-mqtt/flotilla/session"
)

// The server reads these errors from a pipe that the gateway has given up. They appear in the client's history.
var (
	errNoAnswer       = errors.New("the device acknowledged no retransmission")
	errSilent         = errors.New("the device has no keep alive and answered no PINGREQ")
	errReplaced       = errors.New("a new connection began at the device's address")
	errWakeStalled    = errors.New("the wake made no progress")
	errLinkClosed     = errors.New("the DTLS association ended")
	errListenerClosed = errors.New("the listener closed")
	errEvicted        = errors.New("another client needed the pending place")
	errInternal       = errors.New("internal error in the MQTT-SN gateway")
)

// refused reports whether the server has refused a request for good. Any other error is temporary.
func refused(err error) bool {
	var r *session.RefusedError
	return errors.As(err, &r)
}
