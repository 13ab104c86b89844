package socket

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// IdleTime returns the time since the kernel last received data on a connection, or 0 if it is unknown.
func IdleTime(conn net.Conn) time.Duration {
	return time.Duration(tcpInfo(conn).Last_data_recv) * time.Millisecond
}

// Waited returns the longer of the times since data was last received and sent. Until the first write, that is the
// age of the connection. It also reports whether the peer has closed or reset the connection.
func Waited(conn net.Conn) (age time.Duration, closed bool) {
	info := tcpInfo(conn)
	age = time.Duration(max(info.Last_data_recv, info.Last_data_sent)) * time.Millisecond
	return age, info.State == unix.BPF_TCP_CLOSE_WAIT || info.State == unix.BPF_TCP_CLOSE
}

// tcpInfo returns the zero value if conn is no open TCP connection.
func tcpInfo(conn net.Conn) (info unix.TCPInfo) {
	s, ok := conn.(syscall.Conn)
	if !ok {
		return info
	}
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				info = *got
			}
		})
	}
	return info
}
