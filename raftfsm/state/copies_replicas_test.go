package state_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// randomCopiesCommand returns a command for sessions with overlapping subscriptions.
func randomCopiesCommand(rnd *rand.Rand, ref command.SessionRef) []byte {
	switch seq := 1 + rnd.Uint64N(30); rnd.IntN(10) {
	case 0, 1, 2:
		return sub(ref, command.Subscription{
			Filter: overlappingSubs()[rnd.IntN(4)].Filter, QoS: byte(rnd.IntN(3)), ID: rnd.Uint32N(4), Inbox: rnd.IntN(2) == 0,
		})
	case 3:
		return ack(ref, seq+1, seq, seq+1)
	case 4:
		return recv(ref, seq, seq)
	case 5:
		return disc(ref, command.DisconnectNormal, 0)
	case 6:
		return tick
	}
	return pub("a/b", strings.Repeat("x", 1<<rnd.IntN(14)), byte(1+rnd.IntN(2)), expiry(rnd.Uint32N(60)))
}

// One replica keeps everything in memory, and the other evicts and restarts.
func TestSeparateCopiesKeepReplicasEqual_I20(t *testing.T) {
	for seed := range uint64(30) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		set := command.ShardSettings{
			InboxMaxMessages: 12, InboxMaxBytes: 20_000, InboxOverflow: command.Overflow(1 + seed%3),
			BroadcastThreshold: 1,
		}
		hot, cold := newRig(t, state.Options{Settings: set}), newRig(t, state.Options{Settings: set, HotBytes: 1, HotOffline: 1})
		var refs [3]command.SessionRef
		for step := range 200 {
			i := rnd.IntN(len(refs))
			if refs[i].Epoch == 0 || rnd.IntN(8) == 0 {
				edit := func(c *command.Connect) { c.SeparateCopies, c.ReceiveMax = step%4 != 0, 2 }
				refs[i] = hot.connect(fmt.Sprint(i), edit)
				cold.connect(fmt.Sprint(i), edit)
				if !slices.Equal(shows(hot.fetch(refs[i])), shows(cold.fetch(refs[i]))) {
					t.Fatalf("seed %d, step %d: the inboxes differ", seed, step)
				}
			}
			cmd := randomCopiesCommand(rnd, refs[i])
			for _, r := range []*rig{hot, cold} {
				r.now += 1000
				r.do(cmd)
			}
			if rnd.IntN(3) == 0 {
				cold.writeBack()
			}
			if rnd.IntN(5) == 0 {
				cold.restart()
			}
			if fmt.Sprint(hot.s.Digest()) != fmt.Sprint(cold.s.Digest()) || cold.s.Ledger().Unaccounted() != 0 {
				t.Fatalf("seed %d, step %d: the digests differ, or the ledger %+v is wrong", seed, step, cold.s.Ledger())
			}
		}
	}
}
