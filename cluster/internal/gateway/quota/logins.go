package quota

import (
	"net/netip"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxLogins bounds the client ids of one generation of logins.
const maxLogins = 100_000

// logins remembers how often client ids have logged in at this node. An id that was quiet for a minute has
// its whole allowance again, so two generations of a minute each are enough.
type logins struct {
	mu         sync.Mutex
	young, old map[command.SessionKey]login
	born       time.Time // of young
}

type login struct {
	rested  time.Time  // when the id has its whole allowance again
	addr    netip.Addr // of the last login that was let in
	refused bool       // since then
}

// note takes a login, and reports whether it may go on. It also returns the state before.
func (l *logins) note(key command.SessionKey, addr netip.Addr, perMinute uint64) (before login, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.born) > time.Minute || len(l.young) >= maxLogins {
		l.young, l.old, l.born = map[command.SessionKey]login{}, l.young, now
	}
	before, known := l.young[key]
	if !known {
		before = l.old[key]
	}
	owed := max(before.rested.Sub(now), 0) + time.Minute/time.Duration(perMinute)
	if owed > time.Minute {
		l.young[key] = login{before.rested, before.addr, true}
		return before, false
	}
	l.young[key] = login{rested: now.Add(owed), addr: addr}
	return before, true
}

// admitLogin slows a client id that logs in too often. Mostly two devices share it, so the event has both
// addresses.
func (b *Book) admitLogin(a *account, id *session.Identity) error {
	perMinute := a.Limits()[command.ClientLogins]
	if perMinute == 0 {
		return nil
	}
	before, ok := b.logins.note(command.SessionKey{Tenant: a.id, ClientID: id.ClientID}, id.Addr, perMinute)
	if ok {
		return nil
	}
	a.terms.Load().refused.WithLabelValues(command.ClientLogins.String()).Inc()
	if !before.refused {
		b.node.Log.Info("client ID exceeds its login rate limit", zap.String("event", "client.flapping"),
			zap.String("tenant", a.id), zap.String("client", id.ClientID), zap.String("user", id.Username),
			zap.Stringer("peer", id.Addr), zap.Stringer("peer_before", before.addr))
	}
	return session.ErrRefused(mqtt.ConnectionRateExceeded, "the client ID has reached its client.logins limit")
}
