package socket

import (
	"net"
	"syscall"
)

// AckNow makes the kernel send the TCP acknowledgement that it is delaying, if there is one. The effect does not last.
// It does nothing to a connection without a socket.
func AckNow(conn net.Conn) { setTCPOption(conn, syscall.TCP_QUICKACK, 1) }

// setTCPOption ignores errors: if the kernel refuses, its default stays.
func setTCPOption(conn net.Conn, option, value int) {
	s, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, option, value) })
	}
}
