package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
)

// Backend is one place that knows users.
type Backend interface {
	session.Authenticator
	session.EnhancedAuth
}

// Chain asks backends in order. The first one that accepts decides; an error
// other than ErrBadCredentials ends the chain with a denial, so that a backend
// that is broken never makes a later one decide. A Builtin that knows the
// name ends the chain, too: an old password in a file must not outlive a new one.
type Chain struct {
	// Backends are asked for every client that presents a user name.
	Backends []Backend
	// AllowAnonymous lets clients without a user name in, as nobody. A user
	// name that is presented is always verified, unless it and the password are empty.
	AllowAnonymous bool
	// ListenerAnonymous replaces AllowAnonymous for the listeners that it names.
	ListenerAnonymous map[string]bool
	// PrivateVerdicts keeps other nodes from learning which passwords were right, and believes none of them.
	PrivateVerdicts bool

	guesses guesses
}

var _ Backend = (*Chain)(nil)

// Authenticate implements session.Authenticator.
func (ch *Chain) Authenticate(ctx context.Context, c *session.Credentials) (_ session.Principal, err error) {
	if c.Username == "" && len(c.Password) == 0 && ch.admitsAnonymous(c.Listener) {
		c.HasUsername, c.HasPassword = false, false // many devices send empty strings if they have no login
	}
	if canGuess(c) {
		defer delayRefusal(ctx, time.Now(), &err)
	}
	if !c.HasUsername {
		return ch.withoutName(ctx, c)
	}
	return ch.guesses.login(ctx, c, ch.withName)
}

// withName asks the backends about a client that presents a user name.
func (ch *Chain) withName(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	var why causes
	for i, b := range ch.Backends {
		if _, file := b.(*File); file && c.Tenant != "" {
			why.add(i, b, Decline("a users file serves only the default tenant"))
			continue
		}
		p, err := b.Authenticate(ctx, c)
		if err == nil {
			// A Certificate does not read the password, so one that an earlier backend refused stays a guess.
			if _, certificate := b.(Certificate); !certificate {
				attemptOf(ctx).Accepted()
			}
			return p, nil
		}
		if why.add(i, b, err); !errors.Is(err, session.ErrBadCredentials) {
			return p, why.explain(err)
		}
		if own, ok := b.(*Builtin); ok && own.knows(c.Tenant, c.Username) {
			break
		}
	}
	return session.Principal{}, why.explain(session.ErrBadCredentials)
}

// withoutName decides about a client that presents no user name. A certificate or a token may still name one.
func (ch *Chain) withoutName(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	var why causes
	for i, b := range ch.Backends {
		switch b.(type) {
		case Certificate, External:
			p, err := b.Authenticate(ctx, c)
			if err == nil {
				return p, nil
			}
			if why.add(i, b, err); !errors.Is(err, session.ErrBadCredentials) {
				return p, why.explain(err)
			}
		}
	}
	switch _, own := ch.ListenerAnonymous[c.Listener]; {
	case c.HasPassword:
		why = append(why, "the client sent a password without a user name")
	case ch.admitsAnonymous(c.Listener):
		return session.Principal{}, nil
	case own:
		why = append(why, "the client sent no user name, and the listener's allow_anonymous is false")
	default:
		why = append(why, "the client sent no user name, and auth.allow_anonymous is false")
	}
	return session.Principal{}, fmt.Errorf("%w: %s", session.ErrNotAuthorized, strings.Join(why, "; "))
}

func (ch *Chain) admitsAnonymous(listener string) bool {
	if allowed, own := ch.ListenerAnonymous[listener]; own {
		return allowed
	}
	return ch.AllowAnonymous
}

// NeedsNoLogin reports whether a node with the authenticator a admits clients without credentials on a listener.
func NeedsNoLogin(a session.Authenticator, listener string) bool {
	switch a := a.(type) {
	case nil, session.AllowAll:
		return true
	case *Chain:
		return a.admitsAnonymous(listener)
	}
	return false
}

// HasBuiltin reports whether the chain asks for the users of the cluster.
func (ch *Chain) HasBuiltin() bool {
	return slices.ContainsFunc(ch.Backends, func(b Backend) bool { _, ok := b.(*Builtin); return ok })
}

// Bound returns a chain whose Builtin finds its users in d.
func (ch *Chain) Bound(d Directory) *Chain {
	bound := &Chain{Backends: slices.Clone(ch.Backends), AllowAnonymous: ch.AllowAnonymous, PrivateVerdicts: ch.PrivateVerdicts}
	bound.ListenerAnonymous = ch.ListenerAnonymous
	for i, b := range bound.Backends {
		if _, ok := b.(*Builtin); ok {
			bound.Backends[i] = newBuiltin(d)
		}
	}
	return bound
}

// find returns the verifier of the first backend that knows a name.
func (ch *Chain) find(name string) (who string, v *verifier, known bool) {
	for _, b := range ch.Backends {
		switch b := b.(type) {
		case *Builtin:
			if who, v, known = b.find(name); known || b.knows("", name) {
				return who, v, known
			}
		case *File:
			if who, v, known = b.users.Load().findPrepared(name); known {
				if who != name {
					return ch.find(who) // a Builtin in front may have the name as it is written
				}
				return who, v, known
			}
		}
	}
	return who, v, false
}

// Begin implements session.EnhancedAuth: the first backend with the method
// serves it. With a Builtin, SCRAM goes to the first backend that knows the name.
func (ch *Chain) Begin(ctx context.Context, method string, c *session.Credentials) (session.AuthExchange, error) {
	if method == Method && ch.HasBuiltin() {
		return ch.guesses.exchange(c, newScram(ch.find)), nil
	}
	if all := ch.beginExternal(ctx, method, c); all != nil {
		return all, nil
	}
	for _, b := range ch.Backends {
		ex, err := b.Begin(ctx, method, c)
		if !errors.Is(err, session.ErrBadAuthMethod) {
			return ch.guesses.exchange(c, ex), err
		}
	}
	return nil, fmt.Errorf("%w: no backend of auth.chain offers %.40q to this client", session.ErrBadAuthMethod, method)
}
