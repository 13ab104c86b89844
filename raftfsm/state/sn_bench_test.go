package state_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// bytesPerSession returns the heap that a shard needs for each session that add makes, without the store.
func bytesPerSession(t tester, add func(r *rig, client string)) float64 {
	const sessions = 10_000
	r := newRig(t, state.Options{})
	for i := range sessions {
		if add(r, fmt.Sprintf("meter-%06d", i)); i%1000 == 999 {
			r.writeBack()
		}
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	r.log = nil
	with := heap()
	r.s = nil
	without := heap()
	runtime.KeepAlive(r)
	return (with - without) / sessions
}

// BenchmarkSleeperMemory measures sleepers with a will and two topic IDs, and an offline MQTT session.
func BenchmarkSleeperMemory(b *testing.B) {
	sleeper := func(filter func(client string) string) func(*rig, string) {
		return func(r *rig, client string) {
			ref := r.connect(client, viaSN, func(c *command.Connect) {
				c.HasWill, c.Will = true, command.Will{Message: msg("status/"+client, "offline", 1)}
			})
			r.do(register(ref, filter(client), false), register(ref, "data/"+client, false))
			r.do(sub(ref, filters(1, filter(client))...), sleep(ref, 3600, 0))
		}
	}
	for _, c := range []struct {
		name string
		add  func(*rig, string)
	}{
		{"common filter", sleeper(func(string) string { return "cmd/all" })},
		{"own filter", sleeper(func(client string) string { return "cmd/" + client })},
		{"MQTT with own filter", func(r *rig, client string) {
			ref := r.connect(client)
			r.do(sub(ref, filters(1, "cmd/"+client)...), disc(ref, command.DisconnectNormal, 0))
		}},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(bytesPerSession(b, c.add), "B/session")
			}
		})
	}
}

func BenchmarkEmptyWake(b *testing.B) {
	r := newRig(b, state.Options{})
	r.sleeper("a")
	wake := conn("a", waking)
	b.ReportAllocs()
	for b.Loop() {
		r.log = r.log[:0]
		r.one(command.OK, wake)
	}
}
