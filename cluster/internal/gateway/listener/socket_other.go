//go:build !linux

package listener

import (
	"errors"
	"net"
)

// Outside Linux a socket loses its port when it stops listening. So Accept closes new connections instead.

func stopListening(net.Listener) error { return errors.ErrUnsupported }

func listenAgain(net.Listener) error { return errors.ErrUnsupported }
