package state_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

func TestStreamKeepsMessagesForItsMaxAge(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "a/#", MaxAgeS: 60})
	r.one(command.OK, toStreams("a/1", "old", expiry(1)))
	if len(r.fx.Streams) != 1 {
		t.Errorf("woke the readers of %v", r.fx.Streams)
	}
	r.one(command.NoMatch, toStreams("b", "other"))
	r.passTime(59_999)
	r.one(command.OK, toStreams("a/2", "new"))
	r.wantStream(ref, state.StreamPosition{Offset: 1}, 0, "old", "new")
	r.passTime(1001)
	r.wantStream(ref, state.StreamPosition{Offset: 1}, 1, "new")
	r.wantStream(ref, state.StreamPosition{}, 0, "new")
	r.one(command.OK, streamCmd(command.StreamUpdate, "s", command.StreamConfig{ID: 1, MaxAgeS: 1}))
	r.passTime(0)
	r.wantStream(ref, state.StreamPosition{Offset: 1}, 2)
}

func TestStreamHomeControlsItsPartitions(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", Partitions: 4})
	other := command.StreamConfig{ID: 2, Filter: "#", Partitions: 1}
	r.one(command.Occupied, streamCmd(command.StreamCreate, "s", other))
	r.one(command.NoMatch, streamCmd(command.StreamDelete, "s", other))
	r.one(command.Invalid, streamCmd(command.StreamCreate, "a/b", other))
	r.one(command.OK, streamCmd(command.StreamUpdate, "s", command.StreamConfig{ID: 1, MaxAgeS: 9}))
	r.routeToSelf()
	list := r.s.Streams(ref, 10)
	if len(list) != 3 || list[2].Config.MaxAgeS != 9 {
		t.Fatalf("after the home: %+v", list)
	}
	r.one(command.OK, toStreams("a", "x"))
	r.writeBack()
	r.one(command.OK, streamCmd(command.StreamDelete, "s", command.StreamConfig{ID: 1}))
	r.routeToSelf()
	if _, routes := r.s.Routes(); len(routes) > 0 || r.s.Usage("").InboxBytes != 0 {
		t.Errorf("left %v and %+v", routes, r.s.Usage(""))
	}
	r.one(command.OK, streamCmd(command.StreamCreate, "s", other))
	if _, err := r.s.ReadStream(ref, state.StreamPosition{}, 1, 1); !errors.Is(err, state.ErrNoStream) {
		t.Errorf("a reader of the deleted stream got %v", err)
	}
	r.checkStore()
}

func TestStreamPartitionsFollowASplit(t *testing.T) {
	r := newStreamRig(t)
	r.createStream("s", command.StreamConfig{Filter: "#", Partitions: 4, DedupS: 60})
	for i := range 40 {
		r.one(command.OK, toStreams(strconv.Itoa(i), "x", withPublisherID("1")))
	}
	var messages, duplicates uint64
	for _, half := range []*rig{r, halve(r)} {
		for i := range 40 {
			half.do(toStreams(strconv.Itoa(i), "x", withPublisherID("1")))
		}
		for _, v := range half.s.Streams(state.StreamRef{}, 10) {
			messages, duplicates = messages+v.Messages, duplicates+v.Duplicates
		}
		half.checkStore()
	}
	if messages != 40 || duplicates != 40 {
		t.Errorf("%d messages and %d duplicates, want 40 each", messages, duplicates)
	}
}

func TestStreamReaderAheadOfABackupMissesNothing(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#"})
	r.one(command.OK, toStreams("a", "saved"))
	restored := r.restoredAt(r.now)
	r.one(command.OK, toStreams("a", "lost"))
	at := r.wantStream(ref, state.StreamPosition{}, 0, "saved", "lost")
	restored.one(command.OK, toStreams("a", "new"))
	at = restored.wantStream(ref, at, 0, "new")
	restored.wantStream(ref, at, 0)
}

func TestStreamRecoveryRecreatesALostHome(t *testing.T) {
	r := newStreamRig(t)
	config := command.StreamConfig{ID: 1, Filter: "#", Partitions: 2}
	r.one(command.OK, streamCmd(command.StreamOpen, router.Partition{Index: 1, Count: 2}.Key("s"), config))
	r.one(command.OK, command.AppendRecover(nil, &command.Recover{}))
	r.routeToSelf()
	topic := "a"
	for !(router.Partition{Count: 2}).Takes([]byte(topic)) {
		topic += "a"
	}
	r.one(command.OK, toStreams(topic, "new"))
	r.wantStream(state.StreamRef{Key: router.StreamKey("s"), ID: 1}, state.StreamPosition{Offset: 500}, 0, "new")
}

func TestStreamSearchRecoversFromAWrongDate(t *testing.T) {
	r := newStreamRig(t)
	ref := r.createStream("s", command.StreamConfig{Filter: "#", MaxAgeS: 10})
	r.one(command.OK, toStreams("a", "future", stampedAt(1<<50)))
	r.passTime(6000)
	r.do(toStreams("a", "early", stampedAt(100)), toStreams("a", "late", stampedAt(200)))
	r.passTime(6000)
	at, err := r.s.SeekStream(ref, 150)
	if err != nil {
		t.Fatal(err)
	}
	r.wantStream(ref, at, 0, "late")
}

func TestStreamCursorLastsAsLongAsItsSubscription(t *testing.T) {
	r := newStreamRig(t)
	ref := r.connect("c")
	set := command.AppendSetCursor(nil, &command.SetCursor{Ref: ref, Filter: "$stream/s", Cursor: "moved"})
	r.one(command.NoMatch, set)
	r.one(command.OK, sub(ref, command.Subscription{Filter: "$stream/s", QoS: 1, Cursor: "start"}))
	r.writeBack()
	r.one(command.OK, set)
	r.checkStore()
	r.restart()
	r.one(command.OK, sub(ref, filters(1, "$stream/s")...))
	r.one(command.Occupied, conn("c", func(c *command.Connect) { c.AskFirst = true }))
	if res := r.one(command.OK, conn("c")); res.Subs[0].Cursor != "moved" {
		t.Errorf("resumed with %+v", res.Subs)
	}
	r.one(command.StaleEpoch, set)
	r.connect("c", func(c *command.Connect) { c.CleanStart = true })
	r.checkStore()
}

func TestStreamBackfillReachesOnlyItsQueue(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{ShareMaxMessages: 1}})
	r.one(command.OK, sub(r.connect("c"), filters(1, "$share/a/t", "$share/b/t")...))
	ref := r.createStream("s", command.StreamConfig{Filter: "#"})
	backfill := func(share string) []byte {
		return command.AppendPublish(nil, &command.Publish{Message: msg("t", "x", 1), Flags: command.ToShares, Share: share})
	}
	r.one(command.OK, backfill("$share/a/t"))
	r.one(command.Full, backfill("$share/a/t"))
	r.one(command.NoMatch, backfill("$share/c/t"))
	if list := r.s.Shares("", 2); list[0].Queue != 1 || list[1].Queue != 0 || r.s.Ledger().Unaccounted() != 0 {
		t.Errorf("%+v, %+v", list, r.s.Ledger())
	}
	r.wantStream(ref, state.StreamPosition{}, 0)
}

func TestDelayedMessageIsRetainedAndExpiresOnlyWhenDue(t *testing.T) {
	r := newStreamRig(t)
	r.createDelayed()
	u, payload := &uploader{r: r, node: "n1", inc: 1}, payloadOf(600<<10, 1)
	u.send(toStreams("$delayed/10/a", "", retain, expiry(2), large(u.upload(payload))))
	r.checkStore()
	r.passTime(10_000)
	if st := r.s.Stats(); st.RetainedMessages+st.Originated != 0 {
		t.Fatalf("before it is due: %+v", st)
	}
	r.passTime(1)
	r.checkStore()
	o := r.s.Origins(0, 2)
	if len(o) != 1 || string(o[0].Message.Topic) != "a" || o[0].Flags&command.ToRetained == 0 || o[0].Message.Expiry != 2 ||
		!bytes.Equal(content(t, r.s, &o[0].Message), payload) {
		t.Fatalf("originated %+v", o)
	}
}

func TestDelayedMessagesAreLimited(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{DelayedMaxMessages: 1}})
	ref := r.createDelayed()
	r.one(command.OK, toStreams("$delayed/10/a", "x"))
	r.writeBack()
	if _, refused := r.s.Refuses("", []byte("$delayed/1/b"), ""); !refused || len(r.s.FullFilters(5)) != 1 {
		t.Error("a full partition refuses nothing")
	}
	cancel := command.AppendStream(nil, &command.Stream{Key: ref.Key, Op: command.StreamCancel, Config: command.StreamConfig{ID: 1}, Offset: 1})
	r.one(command.OK, cancel)
	r.one(command.NoMatch, cancel)
	r.passTime(20_000)
	if len(r.s.FullFilters(5))+len(r.routeToSelf()) != 0 {
		t.Error("the cancelled message still has an effect")
	}
}

func TestDelayedMessagesWaitForTheirTargets(t *testing.T) {
	r := newStreamRig(t)
	r.createDelayed()
	for i := range 100 {
		if r.one(command.OK, toStreams("$delayed/1/"+strconv.Itoa(i), strings.Repeat("x", 400<<10))); i == 50 {
			r.writeBack()
		}
	}
	next := 0
	for range 3 {
		r.passTime(2000)
		list := r.routeToSelf()
		for _, o := range list {
			if len(list) > 41 || string(o.Message.Topic) != strconv.Itoa(next) {
				t.Fatalf("message %d is %s, one of %d", next, o.Message.Topic, len(list))
			}
			next++
		}
	}
	if next != 100 {
		t.Errorf("published %d of 100", next)
	}
}

func TestDelayedMessagesPassThoseOfAnUnavailableTarget(t *testing.T) {
	r := newStreamRig(t)
	r.createDelayed()
	for range 45 {
		r.one(command.OK, toStreams("$delayed/1/stuck", strings.Repeat("x", 400<<10)))
	}
	r.one(command.OK, toStreams("$delayed/2/other", "x"))
	for range 12 {
		r.passTime(250)
	}
	if n := r.s.Stats().Originated; n != 46 {
		t.Errorf("published %d of 46", n)
	}
}

func TestDelayedAndStreamDeadlinesAreNotEarlyAfterARestore(t *testing.T) {
	r := newStreamRig(t)
	r.createDelayed()
	ref := r.createStream("s", command.StreamConfig{Filter: "#", MaxAgeS: 60})
	wall := r.now + 3_600_000 // the cluster was once down for an hour
	r.do(toStreams("$delayed/60/a", "x", stampedAt(wall)), toStreams("a", "kept", stampedAt(wall)))
	r = r.restoredAt(wall + 10_000)
	r.passTime(49_999)
	r.wantStream(ref, state.StreamPosition{}, 0, "kept")
	early := len(r.routeToSelf())
	r.passTime(1001)
	r.wantStream(ref, state.StreamPosition{}, 0)
	if due := len(r.routeToSelf()); early != 0 || due != 1 {
		t.Errorf("published %d early and %d on time", early, due)
	}
	r.checkStore()
}

func TestStreamModel(t *testing.T) {
	for seed := range uint64(12) {
		playStream(t, rand.New(rand.NewPCG(seed, 47)))
	}
}

// playStream compares a shard that writes back and restarts with a list, and with a replica that does neither.
func playStream(t *testing.T, rng *rand.Rand) {
	r := newStreamRig(t)
	r.one(command.OK, sub(r.connect("c"), filters(1, "0")...))
	r.createDelayed()
	ref := r.createStream("s", command.StreamConfig{Filter: "#", MaxAgeS: 8, MaxBytes: 600 << rng.IntN(4), DedupS: 3})
	var stored []string
	var times []int64
	seen, due := map[string]int64{}, map[string]int64{}
	for i := range 400 {
		payload, topic, id := strconv.Itoa(i), strconv.Itoa(rng.IntN(2)), strconv.Itoa(rng.IntN(20))
		switch n := rng.IntN(20); {
		case n < 11:
			at := r.now + rng.Int64N(500)
			r.one(command.OK, toStreams(topic, payload, stampedAt(at), withPublisherID(id)))
			if seen[topic+id] < r.now-3000 {
				seen[topic+id], stored, times = r.now, append(stored, payload), append(times, at)
			}
		case n < 14:
			seconds := rng.IntN(5)
			r.one(command.OK, toStreams("$delayed/"+strconv.Itoa(seconds)+"/t", payload))
			due[payload] = r.now + int64(seconds)*1000
		case n < 17:
			r.passTime(rng.Int64N(2000))
		case n < 19:
			r.checkStore()
		default:
			r.restart()
		}
		for _, o := range r.routeToSelf() {
			if at, ok := due[string(o.Message.Payload)]; !ok || at > r.now {
				t.Fatalf("delayed message %s is early or repeated", o.Message.Payload)
			}
			delete(due, string(o.Message.Payload))
		}
		v, _ := r.s.Stream(ref)
		gone := v.First.Offset - 1
		r.wantStream(ref, state.StreamPosition{Offset: 1}, gone, stored[gone:]...)
		if v.Bytes > v.Config.MaxBytes || r.s.Ledger().Unaccounted() != 0 {
			t.Fatalf("%+v, %+v", v, r.s.Ledger())
		}
		at := r.now - rng.Int64N(5000)
		want := slices.IndexFunc(append(slices.Clip(times), at), func(t int64) bool { return t >= at })
		if got, err := r.s.SeekStream(ref, at); err != nil || got.Offset != max(uint64(want), gone)+1 {
			t.Fatalf("found %v (%v), want %d", got, err, want+1)
		}
	}
	r.passTime(5000)
	if got := len(r.routeToSelf()); got != len(due) {
		t.Errorf("published %d of the last %d delayed messages", got, len(due))
	}
	twin := newStreamRig(t)
	twin.log, twin.index = r.log, r.index
	twin.restart()
	if r.s.ContentDigest() != twin.s.ContentDigest() {
		t.Error("the replicas differ")
	}
}
