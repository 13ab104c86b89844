package state_test

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// One replica keeps everything in memory. The other writes back and restarts, and its Ticks leave work undone.
func TestStreamReplicasAgreeAfterEveryEntry(t *testing.T) {
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 1))
		hot, cold := newStreamRig(t), newStreamRig(t)
		for _, r := range []*rig{hot, cold} {
			r.one(command.OK, sub(r.connect("c"), filters(1, "0")...))
			r.createDelayed()
			r.createStream("s", command.StreamConfig{Filter: "#", Partitions: 2, MaxAgeS: 3, DedupS: 2})
		}
		for step := range 300 {
			switch rng.IntN(40) {
			case 0, 1, 2, 3, 4:
				cold.checkStore()
			case 5, 6:
				cold.writeBack()
				cold.restart()
			case 7:
				hot, cold = hot.restoredAt(hot.now+1500), cold.restoredAt(cold.now+1500)
			case 8:
				hot, cold = hot.jumpedAt(hot.now+1500), cold.jumpedAt(cold.now+1500)
			}
			cmds := [][]byte{randomStreamCommand(rng, hot), randomStreamCommand(rng, hot), randomStreamCommand(rng, hot)}
			pause := rng.Int64N(3) * 200
			for _, r := range []*rig{hot, cold} {
				state.SetTickItems(r.s, 3)
				r.now += pause
				if r.do(cmds...); step%8 == 0 {
					r.routeToSelf()
				}
			}
			if hot.s.ContentDigest() != cold.s.ContentDigest() || hot.s.Usage("") != cold.s.Usage("") {
				t.Fatalf("seed %d: the replicas differ after step %d", seed, step)
			}
		}
		cold.routeToSelf()
		cold.passTime(60_000)
		cold.passTime(1) // for the restored messages that were queued again
		for _, v := range cold.s.Streams(state.StreamRef{}, 9) {
			if v.Messages > 0 {
				t.Fatalf("seed %d: no timer is left for %+v", seed, v)
			}
		}
	}
}

func randomStreamCommand(rng *rand.Rand, r *rig) []byte {
	digit := func() string { return strconv.Itoa(rng.IntN(4)) }
	switch n := rng.IntN(20); {
	case n < 1:
		m := msg(digit(), "x", 1, expiry(0))
		return command.AppendPublish(nil, &command.Publish{Message: m, Flags: command.ToShares | command.Relay | command.Streamed})
	case n < 7:
		return toStreams(digit(), "x", stampedAt(r.now+900), withPublisherID(digit()), expiry(rng.Uint32N(3)))
	case n < 12:
		return toStreams("$delayed/"+digit()+"/t", "x", stampedAt(r.now+900), expiry(rng.Uint32N(3)))
	case n < 14:
		v := r.s.Streams(state.StreamRef{}, 1)[0]
		return command.AppendStream(nil, &command.Stream{Key: v.Key, Op: command.StreamCancel, Config: v.Config, Offset: v.End.Offset - rng.Uint64N(9)})
	case n < 15 && rng.IntN(2) == 0:
		op := []command.StreamOp{command.StreamCreate, command.StreamDelete}[rng.IntN(2)]
		return streamCmd(op, "t"+digit(), command.StreamConfig{ID: 1, Filter: "#", Partitions: 2, MaxAgeS: 1, CreatedAt: r.now})
	case n < 15:
		return streamCmd(command.StreamUpdate, "s", command.StreamConfig{ID: 1, MaxAgeS: 1 + rng.Uint32N(9), MaxBytes: rng.Uint64N(4) * 200, DedupS: rng.Uint32N(4)})
	}
	return tick
}
