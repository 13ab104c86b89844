package guess

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// These addresses are only compared. Nothing is dialled.
const home, away, guesser = "192.0.2.1", "192.0.2.2", "192.0.2.3"

func peer(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 1} }

// rig has users whose password is "right".
type rig struct {
	*Guard
	sync.WaitGroup
	cost              time.Duration
	computed, crowded atomic.Int32
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{Guard: NewGuard(8)}
		test(t, r)
		r.Wait()
		time.Sleep(2 * namePause)
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.lines)+len(r.seats)+r.seated+len(r.processors)+len(r.suspects) != 0 {
			t.Errorf("a place was not freed: lines %v, seats %v", r.lines, r.seats)
		}
	})
}

// login returns the verdict, and the time that it took.
func (r *rig) login(tenant, name, password, ip string) string {
	ctx, cancel := context.WithTimeout(context.Background(), 5500*time.Millisecond)
	defer cancel()
	began := time.Now()
	ok, err := r.Begin(tenant, name, peer(ip)).Check(ctx, "hash", []byte(password), func(p []byte) bool {
		r.computed.Add(1)
		time.Sleep(r.cost)
		return string(p) == "right"
	})
	if errors.Is(err, ErrCrowded) {
		r.crowded.Add(1)
	}
	return fmt.Sprint(ok, time.Since(began))
}

// burst begins logins at once, and returns when all have ended or wait.
func (r *rig) burst(n int, login func(i string)) {
	for i := range n {
		r.Go(func() { login(fmt.Sprint(i)) })
	}
	synctest.Wait()
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestAFleetCostsOneComputationForEachPassword(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.cost = time.Millisecond
		r.burst(200, func(string) { expect(t, "an old one", r.login("", "fleet", "old", home), "false 1ms") })
		r.Wait()
		r.burst(200, func(i string) {
			expect(t, "the new one", r.login("", "fleet", "right", "192.0.2."+i), "true 1ms")
		})
		r.Wait()
		expect(t, "computations", r.computed.Load(), 2)
	})
}

func TestGuessesSlowANameAndLockNobodyOut(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.login("", "ann", "right", home)
		r.burst(40, func(i string) { r.login("", "ann", i, guesser) })
		expect(t, "guesses at once", r.computed.Load()-1, nameGuesses)
		expect(t, "ann at home", r.login("", "ann", "right", home), "true 0s")
		expect(t, "another name", r.login("", "bob", "right", guesser), "true 0s")
		expect(t, "another tenant", r.login("acme", "ann", "right", guesser), "true 0s")
		r.computed.Store(0)
		r.burst(1, func(string) { expect(t, "a hit", r.login("", "ann", "right", guesser), "false 5.5s") })
		r.burst(100, func(string) { expect(t, "ann away", r.login("", "ann", "right", away), "true 1s") })
		r.Wait()
		expect(t, "guesses in five seconds", r.computed.Load(), 5)

		r.burst(100, func(i string) { r.login("", "ann", "more"+i, guesser) })
		expect(t, "turned away", r.crowded.Load(), 100-addressSeats)
		r.Wait()
		time.Sleep(window)
		r.burst(10, func(i string) { expect(t, "later", r.login("", "ann", "late"+i, guesser), "false 0s") })
	})
}

func TestSuspectsShareOneProcessor(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.burst(addressGuesses, func(i string) { r.login("", i, "a", guesser) })
		r.burst(addressGuesses, func(i string) { r.login("", i, "b", "2001:db8::"+i) })
		r.Wait()
		r.cost = 100 * time.Millisecond
		r.computed.Store(0)
		r.burst(5, func(i string) { r.login("", "c"+i, "right", "::ffff:"+guesser) })
		r.burst(5, func(i string) { r.login("", "d"+i, "right", "2001:db8::1:"+i) })
		expect(t, "computations of suspects", r.computed.Load(), 1)
		r.burst(5, func(i string) { r.login("", "e"+i, "right", "2001:db8:0:1::1") })
		expect(t, "computations on 8 processors", r.computed.Load(), 4)
		r.Wait()
		expect(t, "computations in the end", r.computed.Load(), 15)
	})
}

func TestATableKeepsWhatIsUsed(t *testing.T) {
	tab := table[int, bool]{size: 10}
	for i := range 100 {
		tab.put(i, true)
		expect(t, "the key in use", tab.get(0), true)
		expect(t, "bounded", len(tab.young)+len(tab.old) <= 20, true)
	}
}
