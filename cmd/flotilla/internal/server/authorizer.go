package server

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/session/auth/external"
)

// openAuthorizer returns nil if no authorizer is configured. It does not contact the service. Its errors begin
// with the key that is wrong.
func openAuthorizer(a *config.Authorizer) (*authorizer.Cache, error) {
	if a.URL == "" {
		return nil, nil
	}
	cfg, err := hookConfig(a.Backend())
	if err != nil {
		return nil, err
	}
	if a.CA != "" {
		if cfg.Roots, err = pemfile.ReadPool(a.CA); err != nil {
			return nil, fmt.Errorf("ca: %w", err)
		}
	}
	service, err := external.NewAuthorizer(cfg, a.Tenants)
	if err != nil {
		return nil, err
	}
	return authorizer.New(service, authorizer.Limits{
		TTL: time.Duration(a.Cache), Stale: time.Duration(a.Stale), Bytes: int64(a.CacheSize),
	}), nil
}
