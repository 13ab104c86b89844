package service

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
)

// tick is how often files are looked at and rates are taken.
const tick = time.Second

// Service is one instance with all its connectors.
type Service struct {
	loader *config.Loader
	lg     *zap.Logger
	addr   string
	// ends has the end of the newest version of each name, also of a connector that was removed.
	ends map[string]chan struct{}

	mu         sync.Mutex // Run alone writes the fields below, and reads them without the lock
	instance   string
	connectors map[string]*connector
	reloadErr  error
}

// New reads the configuration. Its error is always one of the files.
func New(loader *config.Loader, lg *zap.Logger) (*Service, error) {
	s := &Service{loader: loader, lg: lg, ends: map[string]chan struct{}{}}
	keys, connectors, err := s.prepare(false)
	if err != nil {
		return nil, err
	}
	s.addr, s.instance, s.connectors = keys.AdminAddr, keys.Instance, connectors
	return s, nil
}

// Run serves until ctx ends. It reloads at a signal, and when files have changed.
func (s *Service) Run(ctx context.Context, hangup <-chan os.Signal) error {
	addr, closeAdmin, err := s.serveAdmin()
	if err != nil {
		return err
	}
	defer closeAdmin()
	s.lg.Info("flotilla-connect has started", zap.String("event", "connect.started"),
		zap.String("instance", s.instance), zap.String("admin_addr", addr),
		zap.Int("connectors", len(s.connectors)))
	s.startNew(ctx)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for seen := ""; ctx.Err() == nil; {
		select {
		case <-hangup:
			s.reload(ctx, true)
		case <-ticker.C:
			s.takeRates()
			// A file must stand still for a tick: its first half may be a valid connector, too.
			changes := s.loader.Changes()
			if changes != "" && changes == seen {
				s.reload(ctx, false)
			}
			seen = changes
		case <-ctx.Done():
		}
	}
	for _, end := range s.ends {
		<-end
	}
	return nil
}

// prepare loads the files and changes nothing. It keeps the connectors whose files are the same, unless one
// is stopped or refused and the operator has asked for the reload.
func (s *Service) prepare(asked bool) (*config.Main, map[string]*connector, error) {
	all, err := s.loader.Load()
	if err != nil {
		return nil, nil, err
	}
	next := map[string]*connector{}
	for _, keys := range all.Connectors {
		c := s.connectors[keys.Name]
		if c == nil || c.keys.Digest != keys.Digest || asked && c.worst().State >= flow.Refused {
			if c, err = newConnector(keys, c, s.lg); err != nil {
				return nil, nil, err
			}
		}
		next[keys.Name] = c
	}
	return all, next, nil
}

func (s *Service) reload(ctx context.Context, asked bool) {
	keys, next, err := s.prepare(asked)
	if err == nil && keys.AdminAddr != s.addr {
		err = errors.New("admin_addr changes only with a restart")
	}
	before := s.connectors
	s.mu.Lock()
	if s.reloadErr = err; err == nil {
		s.instance, s.connectors = keys.Instance, next
	}
	s.mu.Unlock()
	if err != nil {
		s.lg.Error("invalid configuration, keeping the previous one",
			zap.String("event", "reload.failed"), zap.NamedError("err", err))
		return
	}
	for name, c := range before {
		if next[name] != c {
			c.stop()
		}
		if next[name] == nil {
			c.lg.Warn("connector removed; its queue keeps filling until you delete it with flotilla queue rm",
				zap.String("event", "connector.removed"))
		}
	}
	s.startNew(ctx)
	s.lg.Info("configuration loaded", zap.String("event", "reload.done"), zap.Int("connectors", len(next)))
}

func (s *Service) startNew(ctx context.Context) {
	for name, c := range s.connectors {
		if c.stop == nil {
			var own context.Context
			own, c.stop = context.WithCancel(ctx)
			go c.run(own, s.ends[name])
			s.ends[name] = c.done
		}
	}
}
