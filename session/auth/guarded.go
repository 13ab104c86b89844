package auth

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth/guess"
)

// refusalTime is the least time that a refusal takes. Backends and hashes differ in cost, so a quicker answer
// would tell which names exist.
const refusalTime = 100 * time.Millisecond

// canGuess reports whether a client can try user names. MQTT-SN has none in its CONNECT. One goroutine logs in all
// QoS -1 senders of a listener, so delaying a refusal there would delay the others.
func canGuess(c *session.Credentials) bool { return c.Transport != "sn" && c.Transport != "dtls" }

// delayRefusal waits for the rest of refusalTime, if *err is an error. It is made for defer.
func delayRefusal(ctx context.Context, began time.Time, err *error) {
	if *err == nil {
		return
	}
	select {
	case <-time.After(refusalTime - time.Since(began)):
	case <-ctx.Done():
	}
}

// guesses is the one guard of all backends of a chain. Only the chain knows whether a password was wrong for
// all of them. The zero value is ready.
type guesses struct {
	once  sync.Once
	guard *guess.Guard
}

func (g *guesses) get() *guess.Guard {
	g.once.Do(func() { g.guard = guess.NewGuard(runtime.GOMAXPROCS(0)) })
	return g.guard
}

func (g *guesses) begin(c *session.Credentials, name string) *guess.Attempt {
	return g.get().Begin(c.Tenant, name, c.Peer)
}

// SharedGuard returns the guard whose proofs go to other nodes, and which believes theirs. It is nil if the
// chain keeps its verdicts private, or has no passwords.
func (ch *Chain) SharedGuard() *guess.Guard {
	hasFile := slices.ContainsFunc(ch.Backends, func(b Backend) bool { _, ok := b.(*File); return ok })
	if ch.PrivateVerdicts || !hasFile && !ch.HasBuiltin() {
		return nil
	}
	return ch.guesses.get()
}

// attemptKey finds the attempt of a login in its context.
type attemptKey struct{}

// attemptOf returns the attempt of a login. A backend that is asked without a chain remembers nothing.
func attemptOf(ctx context.Context) *guess.Attempt {
	if a, ok := ctx.Value(attemptKey{}).(*guess.Attempt); ok {
		return a
	}
	return guess.NewGuard(1).Begin("", "", nil)
}

// login asks the backends about a password, as one attempt. c has the tenant, and the name within it.
func (g *guesses) login(ctx context.Context, c *session.Credentials,
	ask func(context.Context, *session.Credentials) (session.Principal, error),
) (session.Principal, error) {
	a := g.begin(c, c.Username)
	p, err := ask(context.WithValue(ctx, attemptKey{}, a), c)
	if errors.Is(err, session.ErrBadCredentials) {
		if undecided := a.Refused(ctx, c.Password); undecided != nil {
			return p, undecided
		}
	}
	return p, err
}

// exchange lets the wrong proofs of a SCRAM exchange count as guesses. It leaves other exchanges as they are.
func (g *guesses) exchange(c *session.Credentials, ex session.AuthExchange) session.AuthExchange {
	if s, ok := ex.(*scram); ok {
		s.proved = func(ctx context.Context, right bool) error {
			return g.begin(c, s.name).Proved(ctx, s.v.String(), right)
		}
	}
	return ex
}
