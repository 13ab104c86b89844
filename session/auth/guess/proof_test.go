package guess

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"time"
)

// tell gives r all proofs of another guard.
func (r *rig) tell(from *Guard) {
	proofs, _ := from.Proofs(Cursor{}, proofsKept)
	r.Believe(proofs)
}

func TestAProofSparesTheComputation(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		lost, third := &rig{Guard: NewGuard(1)}, &rig{Guard: NewGuard(1)}
		lost.login("", "ann", "wrong", home)
		lost.login("", "ann", "right", home)
		lost.login("", "ann", "right", away)
		expect(t, "proofs", len(lost.proofs), 1)

		r.cost = time.Millisecond
		r.tell(lost.Guard)
		expect(t, "the right password", r.login("", "ann", "right", home), "true 0s")
		expect(t, "a wrong one", r.login("", "ann", "wrong", home), "false 1ms")
		ok, err := r.Begin("", "ann", peer(home)).
			Check(t.Context(), "a new hash", []byte("right"), func([]byte) bool { return false })
		expect(t, "the old password after a change", fmt.Sprint(ok, err), "false <nil>")

		third.cost = time.Millisecond
		third.tell(r.Guard)
		expect(t, "after the client's second move", third.login("", "ann", "right", home), "true 0s")
	})
}

// Nodes of different versions must compute the same proof.
func TestTheBytesOfAProof(t *testing.T) {
	expect(t, "proof", fmt.Sprintf("%x", proofOf("hash", []byte("right"))), "c98b69fd45a111b83cda39093034ac80")
}

// If a right password passed where a wrong one is turned away uncounted, guesses would cost nothing.
func TestAKnownPasswordIsTurnedAwayLikeAWrongOne(t *testing.T) {
	knows := map[string]func(r *rig){
		"remembered": func(r *rig) { r.login("acme", "ann", "right", home) },
		"believed":   func(r *rig) { r.Believe([]Proof{proofOf("hash", []byte("right"))}) },
	}
	crowds := map[string]func(r *rig){
		"address": func(r *rig) {
			r.burst(addressGuesses, func(i string) { r.login("", i, "a", guesser) })
			r.Wait()
			r.cost = time.Millisecond
			r.burst(addressSeats, func(i string) { r.login("", i, "b", guesser) })
		},
		"tenant": func(r *rig) {
			r.cost = time.Millisecond
			r.burst(tenantSeats, func(i string) { r.login("acme", i, "a", away) })
		},
	}
	for known, know := range knows {
		for crowded, crowd := range crowds {
			t.Run(known+", crowded "+crowded, func(t *testing.T) {
				withRig(t, func(t *testing.T, r *rig) {
					know(r)
					crowd(r)
					expect(t, "a wrong password", r.login("acme", "ann", "wrong", guesser), "false 0s")
					for range 2 * nameGuesses { // a fleet under one name is not taken for a guesser
						expect(t, "the right one", r.login("acme", "ann", "right", guesser), "false 0s")
					}
					r.Wait()
					time.Sleep(time.Second)
					expect(t, "the right one, later", r.login("acme", "ann", "right", guesser), "true 0s")
				})
			})
		}
	}
}

// A known password needs no processor. So one that runs out of time before it gets one is known to be wrong.
func TestRunningOutOfTimeIsAGuessAtTheName(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.Believe([]Proof{proofOf("hash", []byte("right"))})
		r.cost = 20 * time.Second
		r.burst(cap(r.processors), func(i string) { r.login("", i, "a", away) })
		expect(t, "beside busy processors", r.login("", "bob", "right", home), "true 0s")
		for i := range nameGuesses {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := r.Begin("", "ann", peer(guesser)).Check(ctx, "hash", []byte{byte(i)}, nil)
			cancel()
			expect(t, "a late guess", errors.Is(err, context.DeadlineExceeded), true)
		}
		expect(t, "the next guess", r.login("", "ann", "right", guesser), "true 1s")

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range nameGuesses {
			_ = r.Begin("", "nobody", peer(guesser)).Feign(ended, "hash", []byte{byte(i)}, nil)
		}
		r.login("", "nobody", "right", away) // the rest follows a turn
		expect(t, "a name that does not exist", r.login("", "nobody", "right", guesser), "true 1s")
	})
}

func TestCursors(t *testing.T) {
	g, total := NewGuard(1), uint64(proofsKept+5)
	for i := range total {
		var p Proof
		binary.BigEndian.PutUint64(p[:], i)
		g.offer(p)
	}
	run := g.offered.Run
	for name, tt := range map[string]struct {
		from        Cursor
		first, next uint64
	}{
		"the beginning":      {Cursor{}, 5, 8},
		"replaced meanwhile": {Cursor{run, 2}, 5, 8},
		"an earlier process": {Cursor{run + 1, 100}, 5, 8},
		"beyond the end":     {Cursor{run, total + 1}, 5, 8},
		"around the ring":    {Cursor{run, proofsKept - 1}, proofsKept - 1, proofsKept + 2},
		"the last one":       {Cursor{run, total - 1}, total - 1, total},
		"nothing new":        {Cursor{run, total}, total, total},
	} {
		page, next := g.Proofs(tt.from, 3)
		expect(t, name, next, Cursor{run, tt.next})
		expect(t, name, uint64(len(page)), tt.next-tt.first)
		for i, p := range page {
			expect(t, name, binary.BigEndian.Uint64(p[:]), tt.first+uint64(i))
		}
	}
}
