package socket

import (
	"net"
	"time"
)

// tcpUserTimeout is TCP_USER_TIMEOUT, which package syscall lacks on some architectures.
const tcpUserTimeout = 0x12

// RetransmitFor makes the kernel retransmit unacknowledged data for d before it closes the connection.
// It does nothing to a connection without a socket.
func RetransmitFor(conn net.Conn, d time.Duration) {
	setTCPOption(conn, tcpUserTimeout, int(d.Milliseconds()))
}
