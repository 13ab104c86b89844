//go:build !linux

package socket

import (
	"net"
	"time"
)

// RetransmitFor does nothing: the default of the operating system stays.
func RetransmitFor(net.Conn, time.Duration) {}
