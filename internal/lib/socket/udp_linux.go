package socket

import (
	"net"
	"syscall"
)

// GrowBuffers asks for receive and send buffers of this size on a UDP socket. It returns the size of the receive
// buffer that the kernel has granted, or 0 if that is unknown.
func GrowBuffers(c net.PacketConn, size int) (granted int) {
	udp, ok := c.(*net.UDPConn)
	if !ok {
		return 0
	}
	raw, err := udp.SyscallConn()
	if err != nil {
		return 0
	}
	// A failure leaves the default size, which the result shows.
	_ = raw.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, size)
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, size)
		granted, _ = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF)
	})
	return granted / 2 // Linux reports twice the size, to allow for its bookkeeping
}
