package state_test

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
)

// restore takes a backup of all shards at one moment, and goes on with what it makes elsewhere.
func (w *world) restore() {
	for _, c := range w.clients {
		if in, ok := c.session(); ok && in.ExpiryS == 0 {
			c.excuse()
		}
		c.connected = false
	}
	var all []*backup
	for _, sh := range w.shards {
		if err := sh.reps[1].WriteBack(); err != nil {
			w.t.Fatal(err)
		}
		all = append(all, backupOf(w.t, sh.reps[1], sh.st))
		sh.log, sh.lost, sh.again = nil, nil, nil
		sh.opts.Settings.FeatureLevel = w.level
		sh.opts.Settings = statetest.WithRules(sh.opts.Settings)
		clear(sh.sent)
		clear(sh.done)
		sh.st = statetest.NewMemStore()
		for i, o := range []state.Options{{Settings: sh.opts.Settings}, sh.opts} {
			s, st := state.NewShard(sh.id, o), sh.st
			if i == 0 {
				st = statetest.NewMemStore()
			}
			state.SetTickItems(s, 3)
			if err := s.Load(st); err != nil {
				w.t.Fatal(err)
			}
			sh.reps[i] = s
		}
	}
	for i, sh := range w.shards {
		b := all[i]
		for _, cmd := range append(append([][]byte{step(command.RestoreBegin)}, b.chunks(7)...), command.AppendRestore(nil, &command.Restore{
			Step: command.RestoreLoad, ID: "r1", Meta: b.meta, Records: b.sum.Records, Sum: b.sum.Sum(), Digest: b.digest, KeepOrigin: true, TellLeft: true,
		})) {
			if code := sh.apply(cmd)[0].Code; code != command.OK {
				w.t.Fatalf("restore: %v", code)
			}
		}
	}
	for _, sh := range w.shards {
		sh.apply(step(command.RestoreOpen))
	}
}
