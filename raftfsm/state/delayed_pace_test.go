package state_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/router"
)

// confirmAfter confirms the originated messages after a sequence number with one command, and returns them.
func (r *rig) confirmAfter(seq uint64) []state.Originated {
	list := r.s.Origins(seq, 10_000)
	if len(list) > 0 {
		r.do(command.AppendOriginDone(nil, &command.OriginDone{Seqs: []command.Range{{From: seq + 1, To: list[len(list)-1].Seq}}}))
	}
	return list
}

func TestUnavailableTargetDoesNotSlowOtherDelayedMessages(t *testing.T) {
	r := newDelayedRig(t, statetest.CurrentLevel)
	r.do(slices.Repeat([][]byte{toStreams("$delayed/1/down", "x")}, 200)...)
	r.do(slices.Repeat([][]byte{toStreams("$delayed/5/up", "x")}, 4*256)...)
	r.passTime(2000)
	stuck := r.s.LastOrigin()
	r.now += 5000
	for batch := range 4 {
		if r.passTime(1); len(r.confirmAfter(stuck)) != 256 {
			t.Fatalf("batch %d does not follow the confirmation of the previous one", batch)
		}
	}
}

func TestLargeDelayedMessagesForAnUnavailableTargetAreBoundedAtLevel24(t *testing.T) {
	r := newDelayedRig(t, 24)
	u, payload := &uploader{r: r, node: "n1", inc: 1}, payloadOf(512<<10, 1)
	for range 57 {
		u.send(toStreams("$delayed/1/down", "", large(u.upload(payload))))
	}
	r.do(toStreams("$delayed/2/up", "x"))
	for _, want := range []int{56, 2} {
		for range 60 {
			r.passTime(1000)
		}
		r.writeBack()
		r.reload()
		r.passTime(1000)
		if got := len(r.routeToSelf()); got != want {
			t.Fatalf("released %d, want %d", got, want)
		}
	}
}

func TestLargeDelayedMessagesLeaveInBatchesOfEight(t *testing.T) {
	r := newDelayedRig(t, statetest.CurrentLevel)
	u, payload := &uploader{r: r, node: "n1", inc: 1}, payloadOf(512<<10, 1)
	for range 64 {
		u.send(toStreams("$delayed/1/down", "", large(u.upload(payload))))
	}
	r.now += 2000
	for want := 8; want <= 64; want += 8 {
		if r.passTime(250); len(r.s.Origins(0, 100)) != want || r.s.Releasing() {
			t.Fatalf("released %d, want %d; the next batch follows at once: %v", len(r.s.Origins(0, 100)), want, r.s.Releasing())
		}
		r.writeBack()
		r.reload()
	}
}

// A Tick and its confirmation take two log entries, so the parity of a Tick's index never changes here.
func TestPartitionsWithHeldMessagesTakeTurns(t *testing.T) {
	r := newRig(t, state.Options{Settings: command.ShardSettings{ShareMaxMessages: smallBatches}})
	for _, tenant := range []string{"a", "b"} {
		config := command.StreamConfig{ID: 1, Partitions: 1, Filter: router.DelayedFilter}
		r.do(command.AppendStream(nil, &command.Stream{Tenant: tenant, Key: router.StreamKey(router.DelayedStream), Op: command.StreamCreate, Config: config}))
		p := command.AppendPublish(nil, &command.Publish{Tenant: tenant, Message: msg("$delayed/1/t", "x", 1), Flags: command.ToShares})
		r.do(slices.Repeat([][]byte{p}, 8*256)...)
	}
	r.now += 2000
	r.do(command.AppendTickWith(nil, 0, command.FullQueue("a", "#")+command.FullQueue("b", "#")))
	released := map[string]int{}
	for range 8 {
		r.do(tick)
		for _, o := range r.confirmAfter(0) {
			released[o.Tenant]++
		}
	}
	if len(released) != 2 {
		t.Errorf("released %v, want messages of both tenants", released)
	}
}

func TestHeldMessagesFollowASplitARecoveryAndARestore_I46(t *testing.T) {
	r := newRig(t, state.Options{HotOffline: 2, Settings: command.ShardSettings{ShareMaxMessages: smallBatches}})
	r.createStream(router.DelayedStream, command.StreamConfig{Filter: router.DelayedFilter, Partitions: router.DelayedPartitions})
	sent, got := map[string][]string{}, map[string][]string{}
	for i := range 900 {
		topic := fmt.Sprint("t/", i%30)
		sent[topic] = append(sent[topic], strconv.Itoa(i))
		r.do(toStreams(fmt.Sprintf("$delayed/%d/%s", 1+i/600*60, topic), strconv.Itoa(i)))
	}
	release := func(r *rig, full ...string) (n int) {
		r.do(tickWithFull(full...))
		for _, o := range r.confirmAfter(0) {
			if topic := string(o.Message.Topic); o.Command == nil {
				n, got[topic] = n+1, append(got[topic], string(o.Message.Payload))
			}
		}
		return n
	}
	r.now += 2000
	release(r, "t/#")
	release(r) // only some
	for _, half := range []*rig{r, halve(r)} {
		half.one(command.OK, command.AppendRecover(nil, &command.Recover{}))
		if half.checkStore(); release(half, "t/#") != 0 {
			t.Fatal("released messages for a full queue")
		}
		half = half.restoredAfter(100_000, 0)
		for range 5 {
			half.now += 1000
			release(half)
		}
		half.checkStore()
	}
	if !maps.EqualFunc(got, sent, slices.Equal) {
		t.Errorf("published %v, want %v", got, sent)
	}
}

func TestDelayedBatchesGrowWithTheLimitsOfQueues(t *testing.T) {
	for want, set := range map[int]command.ShardSettings{
		4096: {InboxMaxMessages: 10_000_000, InboxMaxBytes: 1 << 30},
		2048: {ShareMaxMessages: command.Unlimited, ShareMaxBytes: 512 << 20},
		1024: {InboxMaxMessages: 10_000_000, ShareMaxBytes: 256 << 20},
		256:  {InboxMaxMessages: 10_000_000, ShareMaxMessages: 100},
	} {
		r := newRig(t, state.Options{Settings: set})
		r.createDelayed()
		r.do(slices.Repeat([][]byte{toStreams("$delayed/1/a", "x")}, want+1)...)
		r.passTime(2000)
		if got := len(r.confirmAfter(0)); got != want {
			t.Errorf("released %d, want %d", got, want)
		}
	}
}
