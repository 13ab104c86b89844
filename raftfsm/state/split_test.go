package state_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func willOn(topic string, delayS uint32) func(*command.Connect) {
	return func(c *command.Connect) {
		c.HasWill, c.Will = true, command.Will{Message: msg(topic, "gone", 1), DelayS: delayS}
	}
}

// The child may already have replaced a retained message that the frozen parent still has.
func TestFrozenParentAnswersNoRead_I13(t *testing.T) {
	parent := newRig(t, state.Options{})
	topic := nameIn(upperHalf, "t/")
	parent.do(pub(topic, "old", 1, retain))
	d := startSplit(parent, newChild(parent), 1)
	read := func(r *rig, generation uint32, during func()) error { return r.s.Read(generation, during) }
	if err := read(parent, 0, d.freeze); !errors.Is(err, state.ErrFrozen) {
		t.Fatalf("a read that overlaps the freeze: %v", err)
	}
	for generation := range uint32(2) {
		if err := d.child.s.Serves(generation); !errors.Is(err, state.ErrFrozen) {
			t.Fatalf("the child before its cut, generation %d: %v", generation, err)
		}
	}
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	d.child.one(command.OK, pub(topic, "new", 1, retain))
	parent.writeBack()
	parent.reload()
	if err := read(parent, 0, func() { t.Error("the frozen parent was read") }); !errors.Is(err, state.ErrNotServing) {
		t.Fatalf("the frozen parent after a restart: %v", err)
	}
	parent.one(command.OK, d.cutTo(1, lowerHalf))
	for _, r := range []*rig{parent, d.child} {
		if old, current := r.s.Serves(0), r.s.Serves(1); !errors.Is(old, state.ErrGeneration) || current != nil {
			t.Fatalf("shard %d: generation 0: %v; generation 1: %v", r.s.ID(), old, current)
		}
	}
}

func TestCutEndsNothing_I37(t *testing.T) {
	parent := newRig(t, state.Options{Settings: command.ShardSettings{ClientEvents: true, InboxMaxMessages: 1}})
	var refs []command.SessionRef
	for _, slots := range []command.SlotRange{lowerHalf, upperHalf} {
		ref := parent.connect(nameIn(slots, "c"), willOn("will", 0))
		parent.do(sub(ref, filters(1, "t", "$share/g/s")...))
		parent.one(command.OK, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: 1, Message: msg("q", "x", 2)}))
		refs = append(refs, ref)
	}
	parent.do(pub("t", "queued", 1))
	before := parent.s.Stats()
	halves := []*rig{parent, halve(parent)}
	for i, r := range halves {
		own, moved := refs[i], refs[1-i]
		if st := r.s.Stats(); st.Originated != before.Originated || st.Dropped != before.Dropped || st.Connected != 1 || st.FullSessions != 1 || st.Inbound != 1 {
			t.Errorf("shard %d: %+v; before the split: %+v", r.s.ID(), st, before)
		}
		if fx := r.fx; !fx.Cut || !fx.Origins || len(fx.Kicks)+len(fx.Ended)+len(fx.Full) > 0 || len(fx.Wakes) != 1 || fx.Wakes[0].Key != own.SessionKey {
			t.Errorf("shard %d: effects %+v", r.s.ID(), fx)
		}
		if _, err := r.s.Fetch(moved, 0, 1, 1); !errors.Is(err, state.ErrNotServing) || r.s.Over(moved) {
			t.Errorf("shard %d takes a session that has moved for one that has ended: %v", r.s.ID(), err)
		}
		if _, refuses := r.s.Refuses("", []byte("t"), "pub"); !refuses || len(r.fetch(own)) != 1 || r.s.Usage("").InboxBytes*2 > before.InboxBytes*3 {
			t.Errorf("shard %d has lost its full inbox, or counts the other: %+v", r.s.ID(), r.s.Usage(""))
		}
		r.checkStore()
	}
}

// deliverOrigins routes all messages that a shard has originated to a target.
func deliverOrigins(from, to *rig) {
	for _, o := range from.s.Origins(0, 100) {
		key := command.OriginKey{Shard: o.Shard, Seq: o.Seq, Low: from.s.OriginLow()}
		to.do(command.AppendPublish(nil, &command.Publish{Message: o.Encoded, Flags: o.Flags, Origin: key}))
	}
}

// releasedAcrossSplit releases one QoS 2 message before a split and one after it, from a session that moves.
// The target has a subscriber.
func releasedAcrossSplit(t *testing.T) (parent, child, target *rig, got func() []string) {
	parent, target = newRig(t, state.Options{}), newRig(t, state.Options{})
	reader := target.connect("reader")
	target.do(sub(reader, filters(2, "t")...))
	ref := parent.connect(nameIn(upperHalf, "c"))
	release := func(r *rig, payload string) {
		r.one(command.OK, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: 1, Message: msg("t", payload, 2)}))
		r.one(command.OK, command.AppendRelease(nil, &command.Release{Ref: ref, PacketID: 1}))
	}
	release(parent, "first")
	child = halve(parent)
	release(child, "second")
	child.writeBack()
	child.reload()
	return parent, child, target, func() []string { return shows(target.fetch(reader)) }
}

func TestInheritedOriginIsAppliedOnce_I2(t *testing.T) {
	parent, child, target, got := releasedAcrossSplit(t)
	deliverOrigins(parent, target)
	deliverOrigins(child, target)
	if want := []string{"1 t=first q2", "2 t=second q2"}; !slices.Equal(got(), want) {
		t.Fatalf("got %v, want %v", got(), want)
	}
}

func TestInheritedOriginIsNotOvertaken_I4(t *testing.T) {
	parent, child, target, got := releasedAcrossSplit(t)
	deliverOrigins(child, target)
	deliverOrigins(parent, target)
	if want := []string{"1 t=first q2", "2 t=second q2"}; !slices.Equal(got(), want) {
		t.Fatalf("got %v, want %v", got(), want)
	}
}

// The child's own entries are stamped a day ahead (newChild).
func TestChildTakesOnlyItsParentsTime_I12(t *testing.T) {
	parent := newRig(t, state.Options{})
	parent.do(disc(parent.connect(nameIn(upperHalf, "c"), willOn("will", 60)), command.DisconnectWithWill, 0))
	d := startSplit(parent, newChild(parent), 1)
	d.catchUp()
	d.child.one(command.Frozen, tick)
	if s := d.child.s; s.NextDue() != 0 || s.Stats().Sessions != 0 || s.Usage("").Sessions != 0 {
		t.Fatalf("a child reports its parent's state: due %d, %+v", s.NextDue(), s.Stats())
	}
	parent.now += 5000
	d.freeze()
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	if s := d.child.s; s.Clock() != parent.now || s.NextDue() != parent.now+55_000 {
		t.Fatalf("clock %d, due %d; the parent's clock is %d", s.Clock(), s.NextDue(), parent.now)
	}
}

func TestKeptResultsOfAChildNameItsOwnLog(t *testing.T) {
	parent := newRig(t, state.Options{})
	for range 100 {
		parent.do(tick)
	}
	connect := conn(nameIn(upperHalf, "c"))
	first, _ := command.DecodeResults(parent.entry(laneBatch(0, 1, connect))[0].Results, 1)
	child := halve(parent)
	again, err := command.DecodeResults(child.entry(laneBatch(1, 1, connect))[0].Results, 1)
	if cut := child.s.Split().CutIndex; err != nil || again[0].Epoch != first[0].Epoch || again[0].Index != cut || cut >= first[0].Index {
		t.Fatalf("first %+v, again %+v, cut at %d, %v", first, again, cut, err)
	}
}

// A child's log index passes the parent's index of a session's last wakeup.
func TestChildWakesAtEveryIndex(t *testing.T) {
	parent := newRig(t, state.Options{})
	ref := parent.connect(nameIn(upperHalf, "c"))
	parent.do(sub(ref, filters(1, "t")...))
	d := startSplit(parent, newChild(parent), 1)
	for range 20 {
		parent.do(tick)
	}
	parent.do(pub("t", "a", 1), ack(ref, 1, 1))
	woken := parent.index
	d.freeze()
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	for d.child.index < woken-1 {
		d.child.do(tick)
	}
	if d.child.do(pub("t", "b", 1)); len(d.child.fx.Wakes) != 1 {
		t.Fatalf("no wakeup at index %d", d.child.index)
	}
}

func TestCommandsAfterTheCutInItsEntry(t *testing.T) {
	parent := newRig(t, state.Options{})
	ref := parent.connect(nameIn(upperHalf, "c"))
	parent.do(sub(ref, filters(1, "t")...), pub("t", "cold", 1))
	d := startSplit(parent, newChild(parent), 1)
	d.freeze()
	d.child.entry(command.AppendBatch(nil, &command.BatchHeader{}, d.cutTo(1, upperHalf)), laneBatch(1, 1, ack(ref, 1, 1)))
	if left := d.child.fetch(ref); len(left) != 0 {
		t.Fatalf("the acknowledgement had no effect: %v", shows(left))
	}
	d.child.checkStore()
}

func TestEveryKeyedCommandIsRefusedOutsideTheRange(t *testing.T) {
	r := newRig(t, state.Options{})
	halve(r)
	ref := command.SessionRef{SessionKey: key(nameIn(upperHalf, "c")), Epoch: 1}
	filter, member, origin := nameIn(upperHalf, "$share/g/"), key(nameIn(lowerHalf, "c")), command.OriginKey{Shard: 2, Seq: 1}
	shared := msg("t", "", 1, func(m *command.Message) { m.Body = command.Body{Size: 9, Upload: command.SharedUpload(7, 1), ID: 1} })
	_, before := r.s.Digest()
	for _, cmd := range [][]byte{
		conn(ref.ClientID), disc(ref, command.DisconnectNormal, 0), sub(ref, filters(1, "t")...), ack(ref, 1, 1),
		command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{"t"}}),
		command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: 1, Message: msg("t", "x", 2)}),
		command.AppendRelease(nil, &command.Release{Ref: ref, PacketID: 1}),
		command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}),
		command.AppendGiveBack(nil, &command.GiveBack{Ref: ref}),
		command.AppendReplay(nil, &command.Replay{Ref: ref, Filter: "t", Messages: [][]byte{shared}}),
		command.AppendPublish(nil, &command.Publish{Message: msg(nameIn(upperHalf, "t"), "x", 1, retain), Flags: command.ToRetained, Origin: origin}),
		command.AppendShareMember(nil, &command.ShareMember{Filter: filter, Member: member, Event: command.ShareJoin, Origin: origin}),
		command.AppendShareSettle(nil, &command.ShareSettle{Filter: filter, Member: member, Origin: origin}),
		command.AppendShareDeliver(nil, &command.ShareDeliver{Key: ref.SessionKey, Filter: nameIn(lowerHalf, "$share/g/"), Message: msg("t", "x", 1), Origin: origin}),
		command.AppendEndShare(nil, &command.EndShare{Filter: filter, Share: 1}),
	} {
		if code := r.do(cmd)[0].Code; code != command.NotOwner {
			t.Errorf("%v: %v", command.Kind(cmd[0]>>1), code)
		}
	}
	if _, after := r.s.Digest(); after != before {
		t.Error("a refused command has changed the state")
	}
}

func TestLateSplitCommandsChangeNothing_I36(t *testing.T) {
	parent := newRig(t, state.Options{})
	parent.connect(nameIn(upperHalf, "c"))
	child := newChild(parent)
	old := startSplit(parent, child, 1)
	late := slices.Clone(old.commands)
	old.freeze()
	parent.one(command.OK, old.step(command.SplitThaw))
	child.one(command.OK, old.step(command.SplitWipe))
	if child.checkStore(); child.st.Len() != 2 {
		t.Fatalf("a wiped child stores %v", child.st.Dump())
	}
	late = append(late, old.follow(0, len(old.stream)), old.step(command.SplitFreeze), old.cutTo(1, lowerHalf))
	ignored := func(when string, cmds [][]byte) {
		t.Helper()
		for _, r := range []*rig{parent, child} {
			before := r.s.Split()
			for i, cmd := range cmds {
				if code := r.do(cmd)[0].Code; code == command.OK || r.s.Split() != before {
					t.Fatalf("%s, shard %d, command %d: %v, %+v", when, r.s.ID(), i, code, r.s.Split())
				}
			}
		}
	}
	ignored("after the abort", late)
	late = append(late, old.step(command.SplitThaw), old.step(command.SplitWipe))
	d := startSplit(parent, child, 2)
	own := slices.Clone(d.commands)
	d.catchUp()
	ignored("during the next attempt", append(late, d.cutTo(1, upperHalf)))
	d.freeze()
	ignored("while frozen", late)
	parent.one(command.OK, d.cutTo(1, lowerHalf))
	child.one(command.OK, d.cutTo(1, upperHalf))
	ignored("after the cut", slices.Concat(late, own, [][]byte{d.step(command.SplitWipe), d.step(command.SplitThaw), d.step(command.SplitFreeze)}))
}

func TestChildRefusesAnIncompleteCopy_I36(t *testing.T) {
	parent := newRig(t, state.Options{})
	parent.connect("c")
	d := startSplit(parent, newChild(parent), 1)
	begin, chunk, load := d.commands[0], d.commands[1], d.commands[2]
	parent.one(command.NotEmpty, begin)
	d.child.one(command.OK, begin)
	d.child.one(command.Invalid, load)
	d.child.one(command.Gap, command.AppendSplitChunk(nil, &command.SplitChunk{Attempt: 1, Seq: 1}))
	d.child.one(command.Invalid, command.AppendSplitChunk(nil, &command.SplitChunk{Attempt: 1, Pairs: state.AppendPair(nil, []byte("M"), nil)}))
	d.child.one(command.OK, chunk)
	wrong := slices.Clone(load)
	wrong[len(wrong)-1]++ // the digest
	d.child.one(command.Invalid, wrong)
	d.child.one(command.OK, load)
	d.commands = nil

	parent.connect("skipped")
	d.stream = nil
	parent.one(command.OK, d.step(command.SplitFreeze))
	d.child.one(command.Gap, d.follow(1, 2))
	d.catchUp()
	if c := d.child.s.Split(); c.Phase != state.CaughtUp || c.Digest == parent.s.Split().Digest {
		t.Fatalf("a skipped entry does not show in the digest: %+v", c)
	}
}

func TestCutFreesThePayloadsOfTheOtherHalf(t *testing.T) {
	parent := newRig(t, state.Options{})
	ref := parent.connect(nameIn(upperHalf, "c"))
	parent.do(sub(ref, filters(1, "t")...))
	large := func(upload uint64, topic string) (part, message []byte) {
		m := command.Message{Topic: []byte(topic), QoS: 1, Retain: topic != "t", Body: command.Body{Size: 5}}
		return command.AppendPart(nil, &command.Part{Upload: upload, Data: []byte("large")}), uploaded(m, upload)
	}
	for i, topic := range []string{"t", nameIn(upperHalf, "retained/")} {
		part, m := large(uint64(i+1), topic)
		parent.entry(laneBatch(0, uint64(i+1), part, command.AppendPublish(nil, &command.Publish{Message: m, Flags: command.ToInboxes | command.ToRetained})))
	}
	part, m := large(3, "t")
	parent.entry(laneBatch(0, 3, part, command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: 1, Message: m})))
	// Both halves keep the QoS 2 message, which the parent has already originated.
	for r, want := range map[*rig]int{parent: 1, halve(parent): 3} {
		if r.checkStore(); r.st.Count("D") != want {
			t.Errorf("shard %d stores %d parts, want %d", r.s.ID(), r.st.Count("D"), want)
		}
	}
}

func TestForcedCutInEveryPhase(t *testing.T) {
	for commands := range 4 {
		parent := newRig(t, state.Options{})
		parent.connect(nameIn(upperHalf, "c"))
		parent.connect(nameIn(lowerHalf, "c"))
		d := startSplit(parent, newChild(parent), 1)
		for range commands {
			d.advance(1)
		}
		for r, slots := range map[*rig]command.SlotRange{parent: lowerHalf, d.child: upperHalf} {
			cut := command.AppendShardSplit(nil, &command.ShardSplit{Step: command.SplitCut, Generation: 1, Slots: slots, Force: true})
			r.one(command.OK, cut)
			r.one(command.Duplicate, cut)
			r.checkStore()
			if have := r.s.Stats().Sessions; r.s.Serves(1) != nil || (have == 1) != (r == parent || commands == 3) {
				t.Errorf("after %d commands, shard %d has %d sessions: %+v", commands, r.s.ID(), have, r.s.Split())
			}
		}
	}
}

// TestLeftoversOfACutAreInvisible_I20 compares a replica that still has the moved sessions in its indexes with one
// that has removed them, and with one that has restarted.
func TestLeftoversOfACutAreInvisible_I20(t *testing.T) {
	play := func(afterCut func(*rig)) (seen []string) {
		r := newRig(t, state.Options{})
		own, moved := r.connect(nameIn(lowerHalf, "c")), r.connect(nameIn(upperHalf, "c"))
		r.do(sub(own, filters(1, "both")...), sub(moved, filters(1, "both", "reused", "gone")...))
		look := func() {
			_, digest := r.s.Digest()
			_, routes := r.s.Routes()
			_, found := r.s.Session(moved.SessionKey)
			ofUser, _ := r.s.OfUser("", "", 10)
			seen = append(seen, fmt.Sprintln(digest, routes, found, len(ofUser), r.s.Usage(""), r.s.Stats().Routes,
				r.s.Away("", []byte("gone"))))
		}
		halve(r)
		afterCut(r)
		look()
		r.do(sub(own, filters(1, "reused")...), pub("both", "1", 1), pub("reused", "2", 1), pub("gone", "3", 1))
		look()
		r.checkStore()
		look()
		return seen
	}
	want := play(func(r *rig) { r.writeBack(); r.reload() })
	for name, afterCut := range map[string]func(*rig){"with leftovers": func(*rig) {}, "without": (*rig).checkStore} {
		if got := play(afterCut); !slices.Equal(got, want) {
			t.Errorf("%s:\n%v\nafter a restart:\n%v", name, got, want)
		}
	}
}

// BenchmarkCut drops half of 100,000 connected sessions, whose inboxes hold 1 GB.
func BenchmarkCut(b *testing.B) {
	for range b.N {
		b.StopTimer()
		r := newRig(b, state.Options{})
		for i := range 100_000 {
			r.do(sub(r.connect(fmt.Sprintf("client-%06d", i)), filters(1, fmt.Sprintf("device/%06d/+", i), "all")...))
		}
		r.do(pub("all", string(make([]byte, 5000)), 1), pub("all", string(make([]byte, 5000)), 1))
		r.writeBack()
		r.reload()
		d := &splitDriver{attempt: 1}
		r.one(command.OK, d.step(command.SplitFreeze))
		runtime.GC()
		b.StartTimer()
		began := cpuTime(b)
		r.one(command.OK, d.cutTo(1, lowerHalf))
		b.ReportMetric(float64(cpuTime(b)-began)/1e6, "cpu-ms/op")
	}
}
