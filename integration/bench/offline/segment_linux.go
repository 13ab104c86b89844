package main

import (
	"errors"
	"syscall"
)

// narrowLink gives a socket the segment size and the window of a device. With those of loopback, the kernel would
// buffer megabytes for a client that does not read.
func narrowLink(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = errors.Join(syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10),
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1400))
	})
	return errors.Join(err, set)
}
