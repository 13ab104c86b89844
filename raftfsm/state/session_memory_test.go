package state_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// heapFreedBy returns how many bytes become garbage when release runs.
func heapFreedBy(release func()) int {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&before)
	release()
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(release)
	return int(before.HeapAlloc) - int(after.HeapAlloc)
}

// TestOfflineSessionMemory bounds the heap of a replica and a route table for a session with ten filters of its own.
func TestOfflineSessionMemory(t *testing.T) {
	const sessions = 8000
	for _, c := range []struct {
		name, suffix   string
		replay, expire bool
		limit          int
	}{
		{name: "exact filters", limit: 3000},
		{name: "wildcards", suffix: "/#", limit: 3700},
		{name: "unfinished replays", replay: true, limit: 3000},
		{name: "expired", suffix: "/#", expire: true, limit: 500},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, table := newRig(t, state.Options{}), router.NewTable()
			do := func(cmd []byte) {
				r.one(command.OK, cmd)
				table.Apply(1, r.index, r.fx.Routes)
			}
			do(sub(r.connect("stays"), filters(1, "stays/#")...)) // an empty trie is a special case
			for i := range sessions {
				cmd := command.Subscribe{Ref: r.connect(fmt.Sprint("device-", i)), Replay: c.replay}
				for k := range 10 {
					cmd.Subs = append(cmd.Subs, filters(1, fmt.Sprintf("devices/%d/in/%d%s", i, k, c.suffix))...)
				}
				do(command.AppendSubscribe(nil, &cmd))
				do(disc(cmd.Ref, command.DisconnectNormal, 0))
			}
			for i := 0; c.expire && table.Len() > 1 && i < sessions; i++ {
				r.now += 3600_000
				do(tick)
			}
			do(pub("stays/1", "x", 1))
			if table.Match("", []byte("stays/1")).Empty() {
				t.Error("the connected session has lost its route")
			}
			r.writeBack()
			routes := heapFreedBy(func() { table = nil }) / sessions
			for _, when := range []string{"applied", "loaded"} {
				shard := heapFreedBy(func() { r.s = nil }) / sessions
				t.Logf("%s: %d bytes in the replica and %d in the route table", when, shard, routes)
				if shard+routes > c.limit {
					t.Errorf("%s: %d bytes per session, want at most %d", when, shard+routes, c.limit)
				}
				r.restart()
			}
		})
	}
}

func TestWriteBackKeepsTheReplaysOfAnOfflineSession(t *testing.T) {
	r := newRig(t, state.Options{})
	ref := r.connect("a")
	r.do(command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: filters(1, "w", "x", "z"), Replay: true}),
		sub(ref, filters(1, "y")...), disc(ref, command.DisconnectNormal, 0))
	r.writeBack()
	r.one(command.OK, command.AppendReplay(nil, &command.Replay{Ref: ref, Filter: "w", Last: true}))
	r.writeBack()
	r.one(command.OK, pub("y", "rewrites the record", 1))
	r.writeBack()
	r.restart()
	listed, resumed := r.s.Replays(key("a")), r.one(command.OK, conn("a")).Replays
	if fmt.Sprint(listed) != "[x z]" || len(resumed) != 2 || resumed[0].Filter != "x" || resumed[1].Filter != "z" {
		t.Errorf("the shard lists %v and resumes %v, want x and z", listed, resumed)
	}
}
