package state_test

import (
	"slices"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// wantPositions compares the positions of a partition's messages, followed by that of its end, also after a restart.
func (r *rig) wantPositions(key string, want ...int64) {
	r.t.Helper()
	for range 2 {
		page, err := r.s.ReadStream(state.StreamRef{Key: key}, state.StreamPosition{}, 99, 1<<20)
		v, _ := r.s.Stream(state.StreamRef{Key: key})
		var got []int64
		for _, d := range page.Messages {
			got = append(got, int64(page.Numbering.Position(d.Seq)))
		}
		if got = append(got, int64(v.Numbering.Position(v.End.Offset))); err != nil || !slices.Equal(got, want) {
			r.t.Fatalf("%q has the positions %v, want %v; %v", key, got, want, err)
		}
		r.checkStore()
		r.restart()
	}
}

// jumpedAt is restoredAt at feature level 25.
func (r *rig) jumpedAt(now int64) *rig {
	r.writeBack()
	b, to := backupOf(r.t, r.s, r.st), newStreamRig(r.t)
	to.now = now
	b.stage(to, 5)
	to.one(command.OK, command.AppendRestore(nil, &command.Restore{
		Step: command.RestoreLoad, ID: "r1", Meta: b.meta, Records: b.sum.Records, Sum: b.sum.Sum(), Digest: b.digest,
		At: now, BackupAt: r.now, JumpPositions: true,
	}))
	to.one(command.OK, step(command.RestoreOpen))
	return to
}

func (r *rig) deleteStream(name string) {
	r.one(command.OK, streamCmd(command.StreamDelete, name, command.StreamConfig{ID: 1}))
	r.routeToSelf()
}

func TestPositionsJumpInEachRestoreOfABackup(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#"})
	delayed := r.createDelayed()
	r.do(toStreams("a", "x"), toStreams("a", "x"))
	for _, at := range []int64{r.now + 5, r.now + 6} {
		restored := r.jumpedAt(at)
		restored.do(toStreams("a", "y"))
		restored.wantPositions(ref.Key, 1, 2, at*1000, at*1000+1)
		restored.wantPositions(delayed.Key, 1)
		restored.jumpedAt(at+9).wantPositions(ref.Key, 1, 2, at*1000, (at+9)*1000)

		// The lost cluster may have created any stream after the backup.
		restored.wantPositions(restored.createStream("later", command.StreamConfig{Filter: "#"}).Key, at*1000)
	}
	r.restoredAt(r.now+5).wantPositions(ref.Key, 1, 2, 3)
}

func TestPositionsJumpInARecovery(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#"})
	r.do(toStreams("a", "x"))
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{}))
	r.wantPositions(ref.Key, 1, 2)
	first := r.now + 7
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{At: first}))
	r.now += 100
	r.do(toStreams("a", "y"))
	r.wantPositions(ref.Key, 1, first*1000, first*1000+1)
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{At: 1})) // the date is wrong
	r.wantPositions(ref.Key, 1, first*1000, first*1000+1+1<<32)
}

func TestPositionsJumpInAPartitionThatARecoveryHasLost(t *testing.T) {
	r := newRig(t, state.Options{})
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{At: r.now}))
	key := router.StreamKey("s")
	r.one(command.OK, command.AppendStream(nil, &command.Stream{
		Key: key, Op: command.StreamAdopt, Config: command.StreamConfig{ID: 1, Filter: "#", Partitions: 2}, Timeline: 1,
	}))
	r.wantPositions(key, r.now*1000)
}

func TestOnlyAReusedNameStartsAboveOne(t *testing.T) {
	r := newStreamRig(t)
	config := command.StreamConfig{Filter: "#", Partitions: 2}
	second := func(name string) string { return router.Partition{Index: 1, Count: 2}.Key(router.StreamKey(name)) }
	r.createStream("s", command.StreamConfig{Filter: "#"})
	r.deleteStream("s")
	r.wantPositions(r.createStream("other", config).Key, 1)
	r.wantPositions(second("other"), 1)
	r.now += 3
	config.CreatedAt = r.now
	r.wantPositions(r.createStream("s", config).Key, r.now*1000)
	r.wantPositions(second("s"), r.now*1000)

	for range 3 {
		r.do(toStreams("a", "x"))
	}
	r.deleteStream("s")
	config.CreatedAt -= 5000 // by a gateway whose clock is slow
	r.wantPositions(r.createStream("s", config).Key, r.now*1000+3)
	r.wantPositions(second("s"), r.now*1000+3)

	r.one(command.OK, command.AppendStream(nil, &command.Stream{
		Tenant: "acme", Key: router.StreamKey("s"), Op: command.StreamCreate, Config: command.StreamConfig{ID: 1, Filter: "#", Partitions: 1},
	}))
	if v, err := r.s.Stream(state.StreamRef{Tenant: "acme", Key: router.StreamKey("s")}); err != nil || v.Numbering.Position(1) != 1 {
		t.Errorf("another tenant has %+v, %v", v, err)
	}
}

func TestDeletedNamesAreNotStoredBelowLevel25(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{FeatureLevel: 24}})
	r.createStream("s", command.StreamConfig{Filter: "#"})
	r.deleteStream("s")
	r.wantPositions(r.createStream("s", command.StreamConfig{Filter: "#"}).Key, 1)
}

func TestDeletedNamesAreBounded(t *testing.T) {
	r := newStreamRig(t)
	config := command.StreamConfig{Filter: "#", CreatedAt: r.now}
	for i := range 2000 {
		r.createStream(strconv.Itoa(i%1000), config)
		r.deleteStream(strconv.Itoa(i % 1000))
	}
	r.wantPositions(r.createStream("last", config).Key, 1)
	r.deleteStream("last")
	for _, name := range []string{"0", "last", "new"} {
		r.wantPositions(r.createStream(name, config).Key, r.now*1000)
	}
}

func TestDeletedNamesAndPositionsFollowASplit(t *testing.T) {
	r := newStreamRig(t)
	config := command.StreamConfig{ID: 1, Filter: "#", Partitions: 1}
	for i := range 16 {
		r.createStream(strconv.Itoa(i), config)
		if r.deleteStream(strconv.Itoa(i)); i < 8 {
			r.createStream(strconv.Itoa(i), config)
		}
	}
	total := 0
	for _, half := range []*rig{r, halve(r)} {
		for i := 8; i < 16; i++ {
			half.do(streamCmd(command.StreamCreate, strconv.Itoa(i), config)) // the other half refuses it
		}
		for _, v := range half.s.Streams(state.StreamRef{}, 99) {
			if total++; v.Numbering.Position(1) == 1 {
				t.Errorf("stream %s starts at 1 again", v.Name)
			}
		}
		half.checkStore()
	}
	if total != 16 {
		t.Errorf("got %d streams, want 16", total)
	}
}

func TestImportedStreamKeepsItsPositionsAndThenJumps(t *testing.T) {
	const source = 7 << 32
	r := newStreamRig(t)
	config := command.StreamConfig{ID: command.ImportedStreamID(source, 1), Filter: "#", Partitions: 2, Restoring: true}
	r.createStream("s", command.StreamConfig{Filter: "#"})
	r.deleteStream("s")
	r.one(command.OK, streamCmd(command.StreamCreate, "s", config))
	c := command.Import{
		Key: command.SessionKey{ClientID: router.StreamKey("s")}, Source: source, Mode: command.ImportStore, Into: command.IntoStream,
		Base: 4, Numbering: []byte("malformed"),
	}
	r.one(command.Invalid, command.AppendImport(nil, &c))
	c.Numbering = router.StreamNumbering{}.Jump(7, 900).Append(nil)
	for number := range uint32(3) {
		c.Messages = []command.ImportedMessage{{Number: number + 1, Message: msg("a", "x", 1), State: command.ImportedQueued}}
		r.one(command.OK, command.AppendImport(nil, &c))
		r.one(command.OK, command.AppendRecover(nil, &command.Recover{At: r.now}))
	}
	r.wantPositions(c.Key.ClientID, 5, 6, 900, 901)
	config.Restoring = false
	for _, at := range []int64{r.now + 5, r.now + 9} { // a repeat changes nothing
		r.one(command.OK, command.AppendStream(nil, &command.Stream{
			Key: c.Key.ClientID, Op: command.StreamUpdate, Config: config, Base: command.PositionAt(at),
		}))
		r.routeToSelf()
		r.wantPositions(c.Key.ClientID, 5, 6, 900, (r.now+5)*1000)
		r.wantPositions(router.Partition{Index: 1, Count: 2}.Key(c.Key.ClientID), (r.now+5)*1000)
	}
}
