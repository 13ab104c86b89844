//go:build !linux

package adminsocket

import (
	"context"
	"errors"
	"net"
)

// Listen returns errors.ErrUnsupported.
func Listen(string) (net.Listener, error) { return nil, errors.ErrUnsupported }

// Dial connects to a socket, such as one that ssh forwards.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", path)
}
