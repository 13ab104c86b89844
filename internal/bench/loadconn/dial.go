package loadconn

import (
	"context"
	"net"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

// SpareDescriptors is the number of file descriptors that a load generator needs besides those of its clients.
const SpareDescriptors = 128

const assumedDescriptors = 10000 // where the limit is unknown

// Dialer returns the function with which client n connects.
func Dialer(n int) func(ctx context.Context, addr string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		dialer := net.Dialer{KeepAlive: -1}
		spreadSource(&dialer, addr, n)
		conn, err := dialer.DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return socket.Of(conn.(*net.TCPConn)), nil // Its reads and writes take less CPU from a local broker.
	}
}
