package state_test

import (
	"slices"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/internal/lib/fragment"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/router"
)

var (
	allSlots  = command.SlotRange{To: router.Slots}
	lowerHalf = command.SlotRange{To: router.Slots / 2}
	upperHalf = command.SlotRange{From: router.Slots / 2, To: router.Slots}
)

// nameIn returns a key of the default tenant that starts with prefix and lies in a range.
func nameIn(slots command.SlotRange, prefix string) string {
	for i := 0; ; i++ {
		if name := prefix + strconv.Itoa(i); slots.Contains(router.Slot("", name)) {
			return name
		}
	}
}

// newChild returns the rig of an empty shard with another number than newRig's. Its clock is a day ahead.
func newChild(parent *rig) *rig {
	r := &rig{t: parent.t, opts: parent.opts, st: statetest.NewMemStore(), now: parent.now + 86_400_000}
	r.s = state.NewShard(parent.s.ID()+1, r.opts)
	r.reload()
	return r
}

// reload is restart for a shard of any number.
func (r *rig) reload() {
	r.t.Helper()
	r.s = state.NewShard(r.s.ID(), r.opts)
	if err := r.s.Load(r.st); err != nil {
		r.t.Fatalf("load: %v", err)
	}
	for i := r.s.Applied(); i < r.index; i++ {
		if _, _, err := r.s.Apply(i+1, r.log[i]); err != nil {
			r.t.Fatalf("replay %d: %v", i+1, err)
		}
	}
}

// splitDriver does what the parent's leader does in one attempt.
type splitDriver struct {
	parent, child *rig
	attempt       uint64
	copy          *state.Copy
	commands      [][]byte // begin, chunks and load that the child has not got yet
	stream        []byte
	sent          int
}

func startSplit(parent, child *rig, attempt uint64) *splitDriver {
	parent.t.Helper()
	d := &splitDriver{parent: parent, child: child, attempt: attempt}
	parent.writeBack()
	var err error
	d.copy, err = parent.s.StartCopy(attempt, func(index uint64, entry []byte) {
		d.stream = command.AppendFollowed(d.stream, index, entry)
	})
	if err != nil {
		parent.t.Fatalf("start copy: %v", err)
	}
	d.commands = append(d.commands, d.copy.Begin())
	records := 0
	err = parent.st.Iterate(nil, nil, func(k, v []byte) bool {
		for key, value := range fragment.Divide(k, v) {
			d.commands = append(d.commands, d.copy.Add(key, value))
		}
		if records++; records%40 == 0 && records < 400 { // several chunks even for a small shard
			d.commands = append(d.commands, d.copy.Flush())
		}
		return true
	})
	if err != nil {
		parent.t.Fatalf("capture: %v", err)
	}
	d.commands = append(d.commands, d.copy.Flush(), d.copy.Load())
	d.commands = slices.DeleteFunc(d.commands, func(c []byte) bool { return c == nil })
	return d
}

func (d *splitDriver) step(step command.SplitStep) []byte {
	return command.AppendShardSplit(nil, &command.ShardSplit{Step: step, Attempt: d.attempt})
}

func (d *splitDriver) cutTo(generation uint32, slots command.SlotRange) []byte {
	return command.AppendShardSplit(nil, &command.ShardSplit{Step: command.SplitCut, Attempt: d.attempt, Generation: generation, Slots: slots})
}

func (d *splitDriver) follow(from, to int) []byte {
	return command.AppendFollow(nil, &command.Follow{Attempt: d.attempt, Offset: uint64(from), Data: d.stream[from:to]})
}

// advance gives the child its next command, with at most size bytes of the stream. It returns the command, or
// nil if the child has everything.
func (d *splitDriver) advance(size int) (cmd []byte) {
	d.child.t.Helper()
	switch {
	case len(d.commands) > 0:
		cmd, d.commands = d.commands[0], d.commands[1:]
	case d.sent < len(d.stream):
		end := min(d.sent+size, len(d.stream))
		cmd, d.sent = d.follow(max(0, d.sent-3), end), end
	default:
		return nil
	}
	d.child.one(command.OK, cmd)
	fx := d.child.fx
	if fx.Split = false; !fx.Empty() || fx.Cut {
		d.child.t.Fatalf("a child has effects before its cut: %+v", fx)
	}
	return cmd
}

func (d *splitDriver) catchUp() {
	d.child.t.Helper()
	for more := true; more; {
		more = d.advance(1<<18) != nil
	}
}

// compare brings the child up to the parent's Freeze and checks that they agree.
func (d *splitDriver) compare() {
	d.child.t.Helper()
	d.catchUp()
	p, c := d.parent.s.Split(), d.child.s.Split()
	if p.Phase != state.Frozen || c.Phase != state.CaughtUp || p.Digest != c.Digest {
		d.child.t.Fatalf("parent %+v, child %+v", p, c)
	}
}

func (d *splitDriver) freeze() {
	d.parent.t.Helper()
	d.parent.one(command.OK, d.step(command.SplitFreeze))
	d.compare()
}

// halve splits a shard that has never split, and returns the child, which has the upper half.
func halve(parent *rig) *rig {
	parent.t.Helper()
	d := startSplit(parent, newChild(parent), 1)
	d.freeze()
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	parent.one(command.OK, d.cutTo(1, lowerHalf))
	d.child.now = parent.now
	return d.child
}

// laneBatch frames commands as batch seq of the lane of node n1.
func laneBatch(generation uint32, seq uint64, cmds ...[]byte) []byte {
	return command.AppendBatch(nil, &command.BatchHeader{Node: "n1", Incarnation: 1, Seq: seq, AckedSeq: seq - 1, Generation: generation}, cmds...)
}

// checkStore sweeps, and then checks the store against itself and against the memory.
func (r *rig) checkStore() {
	r.t.Helper()
	for r.writeBack(); r.s.Sweeping(); {
		r.writeBack()
	}
	_, want := r.s.Digest()
	if _, have, err := r.s.Verify(); err != nil || have != want {
		r.t.Fatalf("shard %d: digest %x in memory, %x in the store, %v", r.s.ID(), want, have, err)
	}
	if _, damage, err := state.CheckStored(r.s.ID(), r.st); err != nil || len(damage) > 0 {
		r.t.Fatalf("shard %d: %v, %v", r.s.ID(), damage, err)
	}
	if r.s.Split().Phase == state.Staging {
		return // some records have not arrived yet
	}
	if err := state.Audit(r.st); err != nil {
		r.t.Fatalf("shard %d: %v", r.s.ID(), err)
	}
}
