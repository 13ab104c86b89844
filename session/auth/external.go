package auth

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/session"
)

// External is a backend that believes another system. Package external has them.
type External interface {
	Backend
	// Run does the backend's work between logins, until ctx ends.
	Run(ctx context.Context, lg *zap.Logger)
	// KeepOldAccess makes the backend accept what 0.6.0 has accepted, whenever kept returns true. Call it before the
	// first login.
	KeepOldAccess(kept func() bool)
}

// Externals returns the backends of the chain that believe another system.
func (ch *Chain) Externals() (all []External) {
	for _, b := range ch.Backends {
		if e, ok := b.(External); ok {
			all = append(all, e)
		}
	}
	return all
}

// beginExternal begins an exchange with each external backend that has a method.
func (ch *Chain) beginExternal(ctx context.Context, method string, c *session.Credentials) (all anyIssuer) {
	for i, b := range ch.Backends {
		if _, ok := b.(External); !ok {
			continue
		}
		if ex, err := b.Begin(ctx, method, c); err == nil {
			all = append(all, issuerExchange{ex, i, b})
		}
	}
	return all
}

// anyIssuer shows a token to one backend after the other, until one of them knows its issuer.
type anyIssuer []issuerExchange

// issuerExchange is the exchange of the backend at an index of the chain.
type issuerExchange struct {
	session.AuthExchange
	index   int
	backend Backend
}

// Step implements session.AuthExchange.
func (all anyIssuer) Step(ctx context.Context, data []byte) (reply []byte, done bool, p session.Principal, err error) {
	var why causes
	for _, ex := range all {
		if reply, done, p, err = ex.Step(ctx, data); err == nil {
			return reply, done, p, nil
		}
		if why.add(ex.index, ex.backend, err); !errors.Is(err, session.ErrBadCredentials) {
			break
		}
	}
	return reply, done, p, why.explain(err)
}
