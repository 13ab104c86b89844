//go:build !linux

package listener

import (
	"errors"
	"net"
)

// Elsewhere a socket that has stopped listening loses its port: who comes is turned away instead.

func stopListening(net.Listener) error { return errors.ErrUnsupported }

func listenAgain(net.Listener) error { return errors.ErrUnsupported }
