package snclient

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

var (
	// ErrTimeout means that a request got no answer after all retries. Its outcome is unknown.
	ErrTimeout = errors.New("no answer from the gateway")
	// ErrDisconnected means that the gateway sent a DISCONNECT that the client did not ask for.
	ErrDisconnected = errors.New("the gateway sent DISCONNECT")
	// ErrNotConnected means that the call needs a connection, or a successful Connect, that the client lacks.
	ErrNotConnected = errors.New("not connected")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("the client is closed")
	// ErrInvalid means that MQTT-SN cannot express an argument. Nothing was sent.
	ErrInvalid = errors.New("not possible with MQTT-SN")
)

// RejectedError is an answer with a return code other than "accepted".
type RejectedError struct {
	Packet mqttsn.Type // of the request
	Code   mqttsn.ReturnCode
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("the gateway rejected the %v: %v (0x%02x)", e.Packet, e.Code, byte(e.Code))
}

// outcome returns the error, if any, that a return code stands for.
func outcome(request mqttsn.Type, code mqttsn.ReturnCode) error {
	if code == mqttsn.Accepted {
		return nil
	}
	return &RejectedError{Packet: request, Code: code}
}
