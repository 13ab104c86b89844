//go:build !linux

package socket

import "net"

// AckNow does nothing: the operating system decides when it acknowledges.
func AckNow(net.Conn) {}
