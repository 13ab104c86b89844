package quota

import (
	"context"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// takePlace reports whether the tenant has room for one more connection, and counts it if so. The reporter
// answers each login that waits, after two questions at most.
func (a *account) takePlace(ctx context.Context) bool {
	if a.Limits()[command.QuotaConnections] == 0 {
		a.addPlaces(1)
		return true
	}
	granted := make(chan bool, 1)
	a.mu.Lock()
	a.waiting = append(a.waiting, granted)
	a.tellLocked()
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 3*askTimeout) // nobody reports for a tenant that was just removed
	defer cancel()
	select {
	case ok := <-granted:
		return ok
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	i := slices.Index(a.waiting, granted)
	if i < 0 {
		return <-granted
	}
	a.waiting = slices.Delete(a.waiting, i, i+1)
	a.addPlacesLocked(1)
	return true
}

// Leave implements session.Seat.
func (a *account) Leave() { a.addPlaces(-1) }

func (a *account) addPlaces(n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addPlacesLocked(n)
	a.tellLocked()
}

func (a *account) addPlacesLocked(n int) {
	a.places += uint64(n)
	a.terms.Load().connections.Add(float64(n))
}

// tellLocked has the leader hear of the account's places at once, if they are limited.
func (a *account) tellLocked() {
	if a.Limits()[command.QuotaConnections] == 0 && len(a.waiting) == 0 {
		return
	}
	a.news = true
	select {
	case a.book.due <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// answer lets in the first granted of the asked logins, and refuses the others of them.
func (a *account) answer(asked, granted uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	asked = min(asked, uint64(len(a.waiting)))
	for i, login := range a.waiting[:asked] {
		login <- uint64(i) < granted
	}
	a.addPlacesLocked(int(min(asked, granted)))
	a.waiting = slices.Delete(a.waiting, 0, int(asked))
}
