package state_test

import (
	"math/rand/v2"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/router"
)

// splitShard is a shard with the lane that leads to it.
type splitShard struct {
	*rig
	slots      command.SlotRange
	generation uint32
	seq        uint64
}

// splitWorld is a set of shards with one gateway. It splits only if disturb is called.
type splitWorld struct {
	t       tester
	rnd     *rand.Rand
	now     int64
	shards  []*splitShard
	upload  uint64
	attempt uint64
	spare   *rig         // the next child
	driver  *splitDriver // of the attempt in progress
	parent  *splitShard

	cuts, thaws int
}

func newSplitWorld(t tester, seed uint64, set command.ShardSettings) *splitWorld {
	r := newRig(t, state.Options{HotOffline: 2, HotBytes: 4 << 10, Settings: set})
	return &splitWorld{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), now: r.now, shards: []*splitShard{{rig: r, slots: allSlots}}}
}

func (w *splitWorld) owner(name string) *splitShard {
	slot := router.KeySlot("", name)
	return w.shards[slices.IndexFunc(w.shards, func(sh *splitShard) bool { return sh.slots.Contains(slot) })]
}

func (w *splitWorld) ranges() (out []command.SlotRange) {
	for _, sh := range w.shards {
		out = append(out, sh.slots)
	}
	return out
}

// disturb writes back, restarts, or takes a split one step further. A split ends in send.
func (w *splitWorld) disturb() {
	sh, d := w.shards[w.rnd.IntN(len(w.shards))], w.driver
	switch n := w.rnd.IntN(40); {
	case n < 6:
		sh.writeBack()
	case n < 8:
		if d != nil && sh == w.parent {
			w.abort() // the tap is lost with the process
		}
		w.restartShard(sh.rig)
	case d == nil && n < 14 && sh.slots.To-sh.slots.From > 256:
		if w.spare == nil {
			w.spare = newChild(w.shards[len(w.shards)-1].rig)
		}
		w.attempt++
		w.driver, w.parent = startSplit(sh.rig, w.spare, w.attempt), sh
	case d == nil:
	case n < 13:
		d.child.writeBack()
	case n < 17:
		w.restartShard(d.child)
	default:
		for range 3 {
			if cmd := d.advance(1 + w.rnd.IntN(300)); cmd != nil && w.rnd.IntN(4) == 0 {
				d.child.one(command.Duplicate, cmd)
			}
		}
	}
}

func (w *splitWorld) restartShard(r *rig) {
	_, before := r.s.Digest()
	r.reload()
	if _, after := r.s.Digest(); after != before {
		w.t.Fatalf("shard %d has another digest after a restart in phase %d", r.s.ID(), r.s.Split().Phase)
	}
}

func (w *splitWorld) abort() {
	d := w.driver
	d.copy.Stop()
	d.parent.one(command.OK, d.step(command.SplitThaw))
	d.parent.one(command.Invalid, d.step(command.SplitFreeze))
	if w.rnd.IntN(2) == 0 { // otherwise the next attempt wipes it
		d.child.one(command.OK, d.step(command.SplitWipe))
	}
	w.driver, w.parent = nil, nil
}

// answer is the result of the last command of a batch in one shard.
type answer struct {
	command.Result
	slots command.SlotRange
}

// send gives a batch to every shard within a range that the caller has looked up earlier, as a lane that has
// forked does. It returns the answers other than NotOwner.
func (w *splitWorld) send(to command.SlotRange, cmds ...[]byte) (answers []answer) {
	for _, sh := range slices.Clone(w.shards) {
		if !to.Contains(sh.slots.From) {
			continue
		}
		sh.seq++
		targets := []*splitShard{sh}
		if sh == w.parent && w.rnd.IntN(12) == 0 {
			targets = w.endSplit(laneBatch(sh.generation, sh.seq, cmds...))
		}
		for _, half := range targets {
			half.now = w.now
			res := half.entry(laneBatch(half.generation, half.seq, cmds...))[0]
			all, err := command.DecodeResults(res.Results, len(cmds))
			if res.Code != command.OK || err != nil {
				w.t.Fatalf("batch %d of shard %d: %v, %v", half.seq, half.s.ID(), res.Code, err)
			}
			if last := all[len(all)-1]; last.Code != command.NotOwner {
				answers = append(answers, answer{last, half.slots})
			}
		}
	}
	return answers
}

// endSplit freezes the parent just before or just after a batch, whose answer is lost. It returns the shards
// to which the lane must resend the batch.
func (w *splitWorld) endSplit(batch []byte) []*splitShard {
	d, sh := w.driver, w.parent
	sh.now = w.now
	batches := [][]byte{batch, command.AppendBatch(nil, &command.BatchHeader{}, d.step(command.SplitFreeze)), batch}
	res := sh.entry(batches[w.rnd.IntN(2):]...)
	if code := res[len(res)-1].Code; code != command.Frozen {
		w.t.Fatalf("a frozen shard answers %v", code)
	}
	d.compare()
	for _, r := range []*rig{d.parent, d.child} {
		if w.rnd.IntN(3) == 0 {
			r.writeBack()
			w.restartShard(r)
		}
	}
	if w.rnd.IntN(4) == 0 {
		w.thaws++
		w.abort()
		return []*splitShard{sh}
	}
	middle := (sh.slots.From + sh.slots.To) / 2
	sh.generation++
	child := &splitShard{rig: d.child, slots: command.SlotRange{From: middle, To: sh.slots.To}, generation: sh.generation, seq: sh.seq}
	sh.slots.To = middle
	for _, half := range []*splitShard{sh, child} {
		half.one(command.OK, d.cutTo(half.generation, half.slots))
		if fx := half.fx; !fx.Cut || len(fx.Routes)+len(fx.Kicks)+len(fx.Ended)+len(fx.Full) > 0 {
			w.t.Fatalf("effects of a cut: %+v", fx)
		}
		half.now = w.now
		if code := half.entry(batch)[0].Code; code != command.WrongGeneration {
			w.t.Fatalf("a batch of the old generation is answered %v", code)
		}
	}
	d.copy.Stop()
	w.shards, w.driver, w.parent, w.spare = append(w.shards, child), nil, nil, nil
	w.cuts++
	return []*splitShard{sh, child}
}

// keyed sends a command to the owner of a name, after the parts of its payload.
func (w *splitWorld) keyed(name string, large []byte, encode func(upload uint64) []byte) answer {
	to := w.owner(name).slots
	for _, a := range w.send(to, encode(w.carry(to, large))) {
		if a.slots.Contains(router.KeySlot("", name)) {
			return a
		}
	}
	w.t.Fatalf("the owner of %s has not answered", name)
	return answer{}
}

func (w *splitWorld) carry(to command.SlotRange, large []byte) uint64 {
	if large == nil {
		return 0
	}
	w.upload++
	w.send(to, command.AppendPart(nil, &command.Part{Upload: w.upload, Data: large}))
	return w.upload
}

// uploaded encodes a message whose payload was uploaded, if upload is not 0.
func uploaded(m command.Message, upload uint64) []byte {
	if upload != 0 {
		m.Body = command.Body{Size: m.Body.Size, Upload: upload}
	}
	return m.Append(nil)
}

// publish routes a message as a gateway does: first to the shard that retains it, then to all others.
func (w *splitWorld) publish(m command.Message, large []byte, origin command.OriginKey) {
	to := func(slots command.SlotRange, flags command.PublishFlags) []answer {
		p := command.Publish{Message: uploaded(m, w.carry(slots, large)), Flags: flags | command.ToInboxes | command.ToShares, Origin: origin}
		return w.send(slots, command.AppendPublish(nil, &p))
	}
	var stored []answer
	if m.Retain {
		stored = to(w.owner(string(m.Topic)).slots, command.ToRetained)
	}
	for _, slots := range w.ranges() {
		if !slices.ContainsFunc(stored, func(a answer) bool { return a.slots.Contains(slots.From) }) {
			to(slots, 0)
		}
	}
}

func (w *splitWorld) payloadOf(sh *splitShard, b command.Body) []byte {
	if b.Size == 0 {
		return nil
	}
	data, err := sh.s.BodyPart(b.ID, 0)
	if err != nil {
		w.t.Fatalf("payload %d of shard %d: %v", b.ID, sh.s.ID(), err)
	}
	return data
}

// pump sends everything that is unconfirmed, again if it was sent before. Only some shards get to record the
// confirmation, so that splits find entries that their targets have applied.
func (w *splitWorld) pump() {
	sent := map[*splitShard]uint64{}
	for more := true; more; {
		more = false
		for i := 0; i < len(w.shards); i++ {
			sh := w.shards[i]
			for _, o := range sh.s.Origins(sent[sh], 1000) {
				more, sent[sh] = true, o.Seq
				key := command.OriginKey{Shard: o.Shard, Seq: o.Seq, Low: min(sh.s.OriginLow(), o.Seq)}
				if o.Command == nil {
					w.publish(o.Message, w.payloadOf(sh, o.Message.Body), key)
					continue
				}
				w.keyed(o.TargetKey, w.payloadOf(sh, o.Body), func(upload uint64) []byte {
					if upload == 0 {
						return o.Command(nil, key)
					}
					return state.NameUpload(o.Command(nil, key), upload)
				})
			}
		}
	}
	for _, sh := range w.shards {
		if sent[sh] != 0 && w.rnd.IntN(3) > 0 {
			sh.do(command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: 1, To: sent[sh]}}}))
		}
	}
}

// leaders lets every shard's leader propose a command.
func (w *splitWorld) leaders(cmd []byte) {
	for _, sh := range w.shards {
		sh.now = w.now
		sh.one(command.OK, cmd)
	}
}

// checkReplicas replays each log on a replica that writes back only when it must, and checks each store.
func (w *splitWorld) checkReplicas() {
	for _, sh := range w.shards {
		twin := &rig{t: w.t, s: sh.s, st: statetest.NewMemStore(), opts: sh.opts, index: sh.index, log: sh.log}
		w.restartShard(twin)
		sh.checkStore()
		if n := state.Uploads(sh.s); n != 0 {
			w.t.Fatalf("shard %d has %d uploads that no message will claim", sh.s.ID(), n)
		}
		if have, want := uint64(sh.st.Count("I"))+state.LoggedCopies(sh.s), sh.s.Stats().InboxMessages; have != want {
			w.t.Fatalf("shard %d stores %d inbox entries and owns %d", sh.s.ID(), have, want)
		}
	}
	if w.spare != nil {
		w.spare.checkStore()
	}
}
