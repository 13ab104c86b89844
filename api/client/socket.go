package client

import (
	"context"
	"net"
	"net/http"

	"github.com/flotilla-mqtt/flotilla/internal/lib/adminsocket"
)

// SocketScheme begins an endpoint that is the absolute path of a node's Unix socket, such as
// unix:///var/lib/flotilla/admin.sock. It must be the only endpoint, and excludes Options.HTTP.
const SocketScheme = "unix://"

// socketURL stands for the socket in requests.
const socketURL = "http://localhost"

// useSocket makes a client send all requests to a Unix socket.
func (c *Client) useSocket(path string) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return adminsocket.Dial(ctx, path) }
	c.socket, c.endpoints = path, []string{socketURL}
	c.opt.HTTP = &http.Client{Transport: &http.Transport{DialContext: dial}, CheckRedirect: noRedirect}
}
