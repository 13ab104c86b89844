//go:build !linux

package socket

import "net"

// GrowBuffers asks for receive and send buffers of this size on a UDP socket, and returns 0 because the size
// that was granted is unknown. These systems refuse a size above their limit, so it tries smaller ones too.
func GrowBuffers(c net.PacketConn, size int) (granted int) {
	const smallest = 256 << 10
	udp, ok := c.(*net.UDPConn)
	for ; ok && size >= smallest; size /= 2 {
		if udp.SetReadBuffer(size) == nil && udp.SetWriteBuffer(size) == nil {
			break
		}
	}
	return 0
}
