//go:build !linux

package socket

import (
	"net"
	"time"
)

// IdleTime returns 0: the time since the last data is unknown on this platform.
func IdleTime(net.Conn) time.Duration { return 0 }

// Waited returns zero values: the age and the state of a connection are unknown on this platform.
func Waited(net.Conn) (age time.Duration, closed bool) { return 0, false }
