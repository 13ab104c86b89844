package mqttc

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

var (
	// ErrClosed means that this side closed the connection.
	ErrClosed = errors.New("connection is closed")
	// ErrLost means that the connection ended without a DISCONNECT from us.
	ErrLost = errors.New("connection lost")
	// ErrKeepAlive means that the server did not answer in time. It wraps ErrLost.
	ErrKeepAlive = fmt.Errorf("%w: no answer to PINGREQ", ErrLost)
	// ErrSessionInUse means that another open Client has the Session.
	ErrSessionInUse = errors.New("session belongs to an open client")
	// ErrURL means that a broker URL cannot be used.
	ErrURL = errors.New("broker URL")
)

// RefusedError is a CONNACK that refuses.
type RefusedError struct {
	Code   mqtt.ReasonCode
	Reason string // the server's words, if any
}

func (e *RefusedError) Error() string {
	text := fmt.Sprintf("server refused the connection: %s (0x%02x)", e.Code, byte(e.Code))
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	return text
}

// Temporary says that the server may take the same client in a moment.
func (e *RefusedError) Temporary() bool {
	switch e.Code {
	case mqtt.ServerUnavailable, mqtt.ServerBusy, mqtt.QuotaExceeded, mqtt.UseAnotherServer, mqtt.ConnectionRateExceeded:
		return true
	default:
		return false
	}
}

// DisconnectError is a DISCONNECT from the server. It wraps ErrLost.
type DisconnectError struct {
	Code      mqtt.ReasonCode
	Reason    string
	Reference string // of another server
}

func (e *DisconnectError) Error() string {
	text := fmt.Sprintf("server disconnected: %s (0x%02x)", e.Code, byte(e.Code))
	if e.Reason != "" {
		text += ": " + e.Reason
	}
	if e.Reference != "" {
		text += ": use " + e.Reference
	}
	return text
}

func (e *DisconnectError) Unwrap() error { return ErrLost }
