package state_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// logGen plays clients, gateways and operators. It reads the shards, so that most of its commands succeed.
type logGen struct {
	*rand.Rand
	level     uint32
	tickItems int
	shards    []*rig
	now       int64
	serial    uint64
	lost      uint64 // the last incarnation of all nodes that has ended
	lanes     map[*rig]uint64
}

func among[T any](g *logGen, list ...T) (v T) {
	if len(list) == 0 {
		return v
	}
	return list[g.IntN(len(list))]
}

// since is among from a feature level on, and zero below it.
func since[T any](g *logGen, level uint32, list ...T) T {
	if g.level < level {
		list = nil
	}
	return among(g, list...)
}

func (g *logGen) oneIn(n int) bool { return g.IntN(n) == 0 }

// generateLogs returns the logs of a shard, of one that restores its backup and later splits, and of the child.
func generateLogs(t *testing.T, seed int, level uint32, steps int) map[string]*pinnedLog {
	g := &logGen{Rand: rand.New(rand.NewPCG(uint64(seed), 1)), level: level, now: 1_000_000, lanes: map[*rig]uint64{}}
	g.tickItems = []int{10000, 3}[seed%2]
	rigs := map[string]*rig{"first": newBareRig(t, state.Options{}), "restored": newBareRig(t, state.Options{})}
	g.begin(rigs["first"])
	for range 4 {
		g.declare()
		g.stream()
		g.connect()
		g.device()
	}
	g.run(steps)
	g.restore(rigs["first"], rigs["restored"])
	g.run(steps / 4)
	g.recovery()
	g.run(steps / 4)
	if level >= 13 {
		rigs["child"] = g.split(rigs["restored"])
	}
	g.run(steps / 4)
	g.all(command.AppendDropTenant(nil, &command.DropTenant{ID: ""}))
	g.all(command.AppendDropTenant(nil, &command.DropTenant{ID: "t2"}))
	logs := map[string]*pinnedLog{}
	for name, r := range rigs {
		logs[name] = &pinnedLog{Shard: r.s.ID(), TickItems: g.tickItems, Entries: r.log}
	}
	return logs
}

func (g *logGen) begin(r *rig) {
	g.shards = []*rig{r}
	state.SetTickItems(r.s, g.tickItems)
	g.configure()
}

func (g *logGen) run(steps int) {
	actions := slices.Concat(
		slices.Repeat([]func(){g.publish, g.publish, g.consume, g.tick}, 5),
		slices.Repeat([]func(){g.connect, g.connect, g.disconnect, g.clientCommand, g.manageQueue, g.failJob}, 2),
		[]func(){g.device, g.declare, g.stream, g.manageStream, g.upload, g.disturb, g.purge, g.crashLoop, g.configure},
	)
	for range steps {
		g.now += among[int64](g, 0, 0, 10, 200)
		among(g, actions...)()
		if g.oneIn(2) {
			g.pump()
		}
	}
}

// owner returns the shard that has a key.
func (g *logGen) owner(tenant, name string) *rig {
	r := g.shards[0]
	if upperHalf.Contains(router.Slot(tenant, name)) {
		r = g.shards[len(g.shards)-1]
	}
	r.now = g.now
	return r
}

func (g *logGen) all(cmds ...[]byte) {
	for _, r := range g.shards {
		r.now = g.now
		r.do(cmds...)
	}
}

// send applies commands through a lane, which uploads need.
func (g *logGen) send(r *rig, cmds ...[]byte) {
	g.lanes[r]++
	r.now = g.now
	h := command.BatchHeader{Node: "n3", Incarnation: 1, Seq: g.lanes[r], AckedSeq: g.lanes[r] - 1, Generation: r.s.Generation()}
	r.entry(command.AppendBatch(nil, &h, cmds...))
}

// parts returns the commands that upload a payload under the number g.serial.
func (g *logGen) parts(size uint64) (cmds [][]byte) {
	g.serial++
	for data := range slices.Chunk(make([]byte, size), command.PartSize) {
		cmds = append(cmds, command.AppendPart(nil, &command.Part{Upload: g.serial, Index: uint32(len(cmds)), Data: data}))
	}
	return cmds
}

// pump delivers what the shards have originated so far. Sometimes it does not confirm that, and repeats it later.
func (g *logGen) pump() {
	for _, from := range g.shards {
		var done []command.Range
		cmds := map[*rig][][]byte{}
		for _, o := range from.s.Origins(0, 100) {
			done = command.AppendSeq(done, o.Seq)
			id, to := command.OriginKey{Shard: o.Shard, Seq: o.Seq, Low: from.s.OriginLow()}, g.owner(o.Tenant, o.TargetKey)
			switch {
			case o.Command != nil && o.Body.Size > 0:
				g.send(to, append(cmds[to], g.parts(o.Body.Size)...)...)
				g.send(to, state.NameUpload(o.Command(nil, id), g.serial))
				cmds[to] = nil
			case o.Command != nil:
				cmds[to] = append(cmds[to], o.Command(nil, id))
			default:
				to = g.owner(o.Tenant, string(o.Message.Topic))
				p := command.Publish{Tenant: o.Tenant, Message: o.Encoded, Flags: o.Flags | command.ToShares, Origin: id}
				cmds[to] = append(cmds[to], command.AppendPublish(nil, &p))
			}
		}
		if len(done) > 0 && !g.oneIn(20) {
			cmds[from] = append(cmds[from], command.AppendOriginDone(nil, &command.OriginDone{Seqs: done}))
		}
		for _, to := range g.shards {
			if len(cmds[to]) > 0 {
				to.do(cmds[to]...)
			}
		}
	}
}

func (g *logGen) tick() {
	g.now += among[int64](g, 100, 500, 1000, 1000, 2000, 6000)
	g.all(slices.Repeat([][]byte{command.AppendTickAt(nil, since(g, 12, g.now))}, among(g, 1, 1, 2, 4))...)
}

func (g *logGen) configure() {
	refuse, drop := command.OverflowRefuse, command.OverflowDropOldest
	g.all(command.AppendConfigure(nil, &command.Configure{KeepParked: true, Settings: command.ShardSettings{
		InboxMaxMessages: among[uint64](g, 0, 4, 10, 30, 1000), InboxMaxBytes: among[uint64](g, 0, 0, 0, 600),
		InboxOverflow:       among(g, refuse, refuse, drop, drop, drop, command.OverflowEndSession),
		RetainedMaxMessages: among[uint64](g, 0, 0, 3), RetainedExpiryS: among[uint32](g, 0, 20),
		ShareStrategy: command.ShareStrategy(g.IntN(4)), InboxQoS0Offline: g.oneIn(2), FewExpired: true, CountDrops: g.level >= 6,
		ShareReturnS: since[uint32](g, 6, 0, 1, 5), ShareMaxMessages: since[uint64](g, 8, 0, 6, 40),
		KeptOverflow: since(g, 8, 0, drop), WillIDs: g.level >= 8, ClientEvents: since(g, 13, false, false, true),
		Guarantees: g.level >= 14, BroadcastThreshold: since[uint32](g, 16, 0, 1, 2, 2, 2), Streams: g.level >= 17,
		DelayedMaxMessages: since[uint64](g, 17, 2, 100), FeatureLevel: since(g, 19, g.level),
	}}))
}

func (g *logGen) restore(from, to *rig) {
	from.writeBack()
	b, backupAt := backupOf(from.t, from.s, from.st), g.now
	g.now += among[int64](g, 0, 2000, 30_000)
	g.begin(to)
	b.stage(to, 100)
	to.one(command.OK, command.AppendRestore(nil, &command.Restore{
		Step: command.RestoreLoad, ID: "r1", Meta: b.meta, Records: b.sum.Records, Sum: b.sum.Sum(), Digest: b.digest,
		KeepOrigin: true, TellLeft: true, ForgetPacketIDs: g.level >= 14,
		At: since(g, 19, g.now), BackupAt: since(g, 19, backupAt), BackupClock: since(g, 19, from.s.Clock()),
	}))
	to.one(command.OK, step(command.RestoreOpen))
}

func (g *logGen) recovery() {
	for _, r := range g.shards {
		f := r.s.Facts()
		c := command.Recover{Epoch: f.LastEpoch + 3, SID: f.LastSID + 3, Origin: f.LastOrigin + 3, ForgetPacketIDs: g.level >= 14}
		if m := among(g, f.Members...); m.Share != 0 {
			member := command.SessionKey{Tenant: m.Tenant, ClientID: m.Client}
			c.Gone = []command.GoneMember{{Member: member, Filter: m.Filter, Share: m.Share, Held: m.Held}}
		}
		r.do(command.AppendRecover(nil, &c))
	}
	g.loseNodes()
}

func (g *logGen) loseNodes() {
	g.lost++
	for _, node := range []string{"n1", "n2"} {
		g.all(command.AppendNodeLost(nil, &command.NodeLost{Node: node, Incarnation: g.lost, TellLeft: true}))
	}
}

func (g *logGen) split(parent *rig) *rig {
	d := startSplit(parent, newChild(parent), 1)
	state.SetTickItems(d.child.s, g.tickItems)
	for range 5 {
		g.run(3)
		d.catchUp()
	}
	d.freeze()
	d.child.one(command.OK, d.cutTo(1, upperHalf))
	parent.one(command.OK, d.cutTo(1, lowerHalf))
	d.child.now, g.lanes[d.child] = g.now, g.lanes[parent]
	g.shards = append(g.shards, d.child)
	return d.child
}

func (g *logGen) disturb() {
	r, in, _ := g.session(false)
	switch v := among(g, r.s.Shares("", 100)...); g.IntN(8) {
	case 0:
		g.loseNodes()
	case 1:
		g.recovery()
	case 2:
		g.all(command.AppendDropTenant(nil, &command.DropTenant{ID: "t2"}))
	case 3, 4, 5:
		if g.level >= 8 {
			r.do(command.AppendEndShare(nil, &command.EndShare{Tenant: v.Tenant, Filter: v.Filter, Share: v.Number}))
		}
	default:
		r.do(command.AppendEndSession(nil, &command.EndSession{Key: in.Key}))
	}
}

func (g *logGen) queueOptions() command.QueueOptions {
	return command.QueueOptions{
		AckTimeoutS: among[uint32](g, 0, 1, 4), DeliveryLimit: among[uint32](g, 0, 1, 1, 2), DedupWindowS: among[uint32](g, 0, 5),
		DeadLetterExpired: g.oneIn(2), DeadLetterOverflow: g.oneIn(2),
	}
}

func (g *logGen) declare() {
	if g.level < 17 {
		return
	}
	c := command.Queue{
		Tenant: g.tenant(), Key: among(g, jobQueue, jobQueue, "$share/h/c"), Op: command.QueueDeclare,
		Options: g.queueOptions(), Strategy: command.ShareStrategy(g.IntN(4)), Partitions: among[uint16](g, 0, 0, 2),
	}
	g.owner(c.Tenant, c.Key).do(command.AppendQueue(nil, &c))
}

func (g *logGen) manageQueue() {
	r := among(g, g.shards...)
	v := among(g, slices.DeleteFunc(r.s.Shares("", 100), func(v state.ShareView) bool { return v.Declared == nil })...)
	if v.Declared == nil {
		return
	}
	c := command.Queue{Tenant: v.Tenant, Key: v.Filter}
	c.Op = among(g, command.QueueChange, command.QueueRemove, command.QueueRemoveDead, command.QueueRetry, command.QueueRetry)
	page, _ := r.s.ReadQueue(state.QueueRef{Tenant: v.Tenant, Key: v.Filter, Dead: c.Op != command.QueueRemove}, 0, 10, 1<<20)
	c.Inbox, c.Seq, c.Until = page.Inbox, among(g, 0, among(g, page.Entries...).Seq), page.End
	if c.Op == command.QueueChange {
		c.Previous, c.Options = v.Declared.Options, g.queueOptions()
	}
	backfill := command.Publish{Tenant: v.Tenant, Share: v.Filter, Message: g.message().Append(nil)}
	r.do(command.AppendQueue(nil, &c), command.AppendPublish(nil, &backfill))
}

func (g *logGen) streamConfig(id uint64) command.StreamConfig {
	return command.StreamConfig{
		ID: id, Filter: among(g, "a/#", "#"), Partitions: among[uint16](g, 1, 2), CreatedAt: g.now,
		MaxAgeS: among[uint32](g, 0, 4, 30), MaxBytes: among[uint64](g, 0, 300, 2000), DedupS: among[uint32](g, 0, 5),
	}
}

func (g *logGen) stream() {
	if g.level < 17 {
		return
	}
	g.serial++
	c := command.Stream{Tenant: g.tenant(), Key: router.StreamKey(among(g, "s", "z")), Op: command.StreamCreate, Config: g.streamConfig(g.serial)}
	g.owner(c.Tenant, c.Key).do(command.AppendStream(nil, &c))
	c.Key, c.Config = router.StreamKey(router.DelayedStream), command.StreamConfig{ID: 1, Filter: router.DelayedFilter, Partitions: 2}
	g.owner(c.Tenant, c.Key).do(command.AppendStream(nil, &c))
}

func (g *logGen) manageStream() {
	r := among(g, g.shards...)
	v := among(g, r.s.Streams(state.StreamRef{}, 100)...)
	c := command.Stream{Tenant: v.Tenant, Key: v.Key, Config: v.Config}
	switch {
	case v.Key == "":
		return
	case g.oneIn(5):
		c.Op = command.StreamDelete
	case v.Name == router.DelayedStream:
		c.Op, c.Timeline, c.Offset = command.StreamCancel, v.End.Timeline, v.End.Offset-g.Uint64N(2)
	default:
		c.Op, c.Config = command.StreamUpdate, g.streamConfig(v.ID)
	}
	r.do(command.AppendStream(nil, &c))
}
