package datagram

import (
	"cmp"
	"hash/maphash"
	"net/netip"
	"sync"
	"time"
)

const (
	// After maxGuesses failures within guessWindow, a source may try one key per guessPause.
	maxGuesses  = 10
	guessWindow = time.Minute
	guessPause  = time.Second
	// maxFinished bounds the encrypted records of a handshake, because each of them can try another key.
	maxFinished = 16
	// guessersKept bounds each generation of the table.
	guessersKept = 1 << 13
)

// guesses throttles the keys that an address tries for one identity. Other addresses and identities are not affected, so
// a guesser cannot lock out a device elsewhere. It is safe for concurrent use.
type guesses struct {
	seed maphash.Seed

	mu sync.Mutex
	// When recent is full, it replaces older.
	recent, older map[uint64]*guesser
}

type guesser struct {
	failures [maxGuesses]time.Time // the oldest first
	tried    time.Time
}

func newGuesses() *guesses { return &guesses{seed: maphash.MakeSeed(), recent: map[uint64]*guesser{}} }

// source takes a /64 of IPv6 for one address, because one machine commonly has all of it.
func (g *guesses) source(addr netip.Addr, identity string) uint64 {
	addr = addr.Unmap()
	network, _ := addr.Prefix(min(addr.BitLen(), 64)) // the length is in range
	return maphash.Comparable(g.seed, network) ^ maphash.String(g.seed, identity)
}

// findLocked returns nil for a source without failures.
func (g *guesses) findLocked(source uint64) *guesser {
	return cmp.Or(g.recent[source], g.older[source])
}

// admit reports whether a handshake may be checked against the identity's key. If so, it counts as a failure unless the
// caller stops the timer in time.
func (g *guesses) admit(addr netip.Addr, identity string) (failure *time.Timer, ok bool) {
	source := g.source(addr, identity)
	g.mu.Lock()
	defer g.mu.Unlock()
	if s := g.findLocked(source); s != nil && time.Since(s.failures[0]) < guessWindow {
		if time.Since(s.tried) < guessPause {
			return nil, false
		}
		s.tried = time.Now()
	}
	return time.AfterFunc(guessPause, func() { g.fail(source) }), true
}

func (g *guesses) fail(source uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := cmp.Or(g.findLocked(source), new(guesser))
	copy(s.failures[:], s.failures[1:])
	s.failures[maxGuesses-1] = time.Now()
	if g.recent[source] == nil && len(g.recent) >= guessersKept {
		g.recent, g.older = map[uint64]*guesser{}, g.recent
	}
	g.recent[source] = s
}
