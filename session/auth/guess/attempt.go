package guess

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
)

// Attempt is one login, through all backends that are asked. It is for one goroutine. An error of its methods
// means that nothing was decided.
type Attempt struct {
	guard   *Guard
	tenant  string
	name    digest
	from    address
	checked bool    // a backend has a hash for the name
	strike  *strike // nil unless the login counts as a guess
}

// Begin starts a login. Whether the tenant and the name exist makes no difference.
func (g *Guard) Begin(tenant, name string, peer net.Addr) *Attempt {
	return &Attempt{guard: g, tenant: tenant, name: g.digest([]byte(tenant), []byte(name)), from: g.addressOf(peer)}
}

// Check reports whether a password is the one of a hash. It calls fits unless this node remembers the verdict,
// or has a proof from another node.
func (a *Attempt) Check(ctx context.Context, hash string, password []byte, fits func([]byte) bool,
) (ok bool, err error) {
	g, verdict := a.guard, a.verdict(hash, password)
	a.checked = true
	if g.has(&g.wrong, verdict) {
		return false, nil
	}
	place := a.place(hash)
	if g.has(&g.familiar, place) && g.has(&g.right, verdict) {
		return true, nil
	}
	if err := g.await(ctx, a.name, a.from); err != nil {
		return false, err
	}
	defer g.pass(a.name)
	if g.has(&g.wrong, verdict) { // a login ahead in the line had the same password
		return false, nil
	}
	proof, remembered := proofOf(hash, password), g.has(&g.right, verdict)
	ok = remembered || g.has(&g.believed, digest(proof))
	if !ok || a.hindered() {
		if err := a.examine(ctx, func() { ok = ok || fits(password) }); err != nil {
			return false, err
		}
	}
	if ok && !remembered {
		g.offer(proof)
	}
	if ok {
		g.note(&g.right, verdict)
		g.note(&g.familiar, place)
	} else {
		g.note(&g.wrong, verdict)
		a.count()
	}
	return ok, nil
}

// hindered reports whether Compute slows this login or turns it away. A password that is known to be right must
// fare the same. Otherwise a guesser would learn from each refusal, which costs no time.
func (a *Attempt) hindered() bool { return a.guard.suspect(a.from) || a.guard.crowded(a.tenant) }

// examine is Compute for the check of a password. Unless a login is hindered, a known password needs no
// processor. So a login that gets none has learnt something, and is a guess at its name. Its address is spared:
// a storm must not make a whole site suspect.
func (a *Attempt) examine(ctx context.Context, work func()) error {
	hindered := a.hindered()
	err := a.Compute(ctx, work)
	if g := a.guard; err != nil && !hindered {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.byName.put(a.name, append(g.recent(g.byName.get(a.name)), strike{at: g.now(), from: a.from}))
	}
	return err
}

// Feign costs what Check does, for a name that a backend does not know. It does not wait for the turn of the
// name: a later backend may take the password for a token, and a whole fleet may send tokens under one name.
func (a *Attempt) Feign(ctx context.Context, hash string, password []byte, fits func([]byte) bool) error {
	g, verdict := a.guard, a.verdict(hash, password)
	if g.has(&g.wrong, verdict) {
		return nil
	}
	return a.examine(ctx, func() {
		fits(password)
		g.note(&g.wrong, verdict)
	})
}

// Proved returns when the client may learn whether its proof for a hash is right. Proofs differ with each
// exchange, so every wrong one is a guess.
func (a *Attempt) Proved(ctx context.Context, hash string, right bool) error {
	g, place := a.guard, a.place(hash)
	if g.has(&g.familiar, place) && right {
		return nil
	}
	if err := g.await(ctx, a.name, a.from); err != nil {
		return err
	}
	defer g.pass(a.name)
	if right {
		g.note(&g.familiar, place)
	} else {
		a.count()
	}
	return nil
}

// Refused ends a login whose password no backend has taken. A name without a hash is slowed here, so that it
// looks like a name with one.
func (a *Attempt) Refused(ctx context.Context, password []byte) error {
	if a.checked {
		return nil
	}
	_, err := a.Check(ctx, "", password, func([]byte) bool { return false })
	return err
}

// Accepted ends a login that a backend has let in. It was no guess, whatever an earlier backend found.
func (a *Attempt) Accepted() {
	if a.strike == nil {
		return
	}
	without := func(strikes []strike) []strike {
		if i := slices.Index(strikes, *a.strike); i >= 0 {
			return slices.Delete(strikes, i, i+1)
		}
		return strikes
	}
	g := a.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	g.byName.put(a.name, without(g.byName.get(a.name)))
	g.byAddress.put(a.from, without(g.byAddress.get(a.from)))
}

// count makes the login a guess, once.
func (a *Attempt) count() {
	if a.strike != nil {
		return
	}
	g := a.guard
	g.mu.Lock()
	defer g.mu.Unlock()
	a.strike = &strike{at: g.now(), from: a.from}
	g.byName.put(a.name, append(g.recent(g.byName.get(a.name)), *a.strike))
	strikes := append(g.recent(g.byAddress.get(a.from)), *a.strike)
	g.byAddress.put(a.from, strikes[max(0, len(strikes)-addressGuesses):])
}

func (a *Attempt) verdict(hash string, password []byte) digest {
	return a.guard.digest(a.name[:], []byte(hash), password)
}

// place stands for the logins of this address with the password of a hash.
func (a *Attempt) place(hash string) digest {
	return a.guard.digest(a.name[:], []byte(hash), binary.BigEndian.AppendUint64(nil, uint64(a.from)))
}
