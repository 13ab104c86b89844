package server

import (
	"errors"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/adminsocket"
)

// serveSocket serves the admin API on the Unix socket, until the API is shut down. A node runs without the socket if
// its file system has none.
func (p *process) serveSocket(c *config.Config) {
	if !c.Admin.Socket || c.Ephemeral {
		return
	}
	l, err := adminsocket.Listen(c.DataDir)
	if err != nil {
		if !errors.Is(err, errors.ErrUnsupported) {
			p.lg.Warn("cannot create the admin socket: local commands need the admin port", zap.String("event", "config.warning"), zap.Error(err))
		}
		return
	}
	p.socket.Go(func() {
		if err := p.api.Serve(l); err != nil {
			p.lg.Warn("the admin socket has stopped accepting connections", zap.Error(err))
		}
	})
}
