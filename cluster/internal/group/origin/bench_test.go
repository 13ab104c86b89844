package origin

import (
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// pumpWithWills returns a pump that has sent n wills and has no answer yet.
func pumpWithWills(n uint64) *Pump {
	p := NewPump(1, &originList{}, idleNode{}, func(_ []byte, done func(error)) { done(nil) })
	for seq := range n {
		p.start(&state.Originated{Seq: seq + 1, Will: true}, 1)
	}
	p.noteRead(n)
	return p
}

// The clients of a failed node reconnect, and each waits for its will.
func BenchmarkWaitForWills(b *testing.B) {
	for _, n := range []uint64{500, 5000} {
		b.Run(strconv.FormatUint(n, 10), func(b *testing.B) {
			for b.Loop() {
				p := pumpWithWills(n)
				var wg sync.WaitGroup
				for seq := range n {
					wg.Go(func() { _ = p.WaitOne(b.Context(), seq+1) })
					runtime.Gosched()
				}
				for seq := range n {
					p.answered(seq+1, nil)
				}
				wg.Wait()
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(n), "ns/client")
		})
	}
}

// A retained publish passes wills that wait for an unavailable target.
func BenchmarkRelayPastWills(b *testing.B) {
	for _, n := range []uint64{500, 5000} {
		b.Run(strconv.FormatUint(n, 10), func(b *testing.B) {
			p := pumpWithWills(n)
			for seq := n + 1; b.Loop(); seq++ {
				p.start(&state.Originated{Seq: seq, Flags: command.Relay}, 1)
				p.noteRead(seq)
				p.answered(seq, nil)
				p.report()
			}
		})
	}
}
