package state_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/router"
)

// smallBatches is a limit of shares with which a Tick releases 256 delayed messages.
const smallBatches = 100_000

func newDelayedRig(t tester, level uint32) *rig {
	r := newRig(t, state.Options{HotOffline: 2, Settings: command.ShardSettings{FeatureLevel: level, ShareMaxMessages: smallBatches}})
	r.createDelayed()
	return r
}

func tickWithFull(filters ...string) []byte {
	full := command.FullQueue("another tenant", "#")
	for _, f := range filters {
		full += command.FullQueue("", f)
	}
	return command.AppendTickWith(nil, 0, full)
}

func TestDueMessagesWaitOnlyForTheirOwnQueues(t *testing.T) {
	r := newDelayedRig(t, statetest.CurrentLevel)
	want := func(payloads string, full ...string) {
		t.Helper()
		r.now += 5000
		r.do(tickWithFull(full...))
		r.checkStore()
		r.reload()
		got := ""
		for _, o := range r.routeToSelf() {
			got += string(o.Message.Topic) + " "
		}
		if got != payloads {
			t.Fatalf("with %q full: published %q, want %q", full, got, payloads)
		}
	}
	u := &uploader{r: r, node: "n1", inc: 1}
	u.send(toStreams("$delayed/3/a/large", "", large(u.upload(payloadOf(600<<10, 1)))))
	r.do(toStreams("$delayed/2/a/2", "x"), toStreams("$delayed/1/a/1", "x"), toStreams("$delayed/1/a/b", "x"),
		toStreams("$delayed/4/c", "x"), toStreams("$delayed/1/a/qos0", "x", func(m *command.Message) { m.QoS = 0 }))
	want("a/qos0 c ", "a/#")
	if due := r.s.NextDue(); due != 0 {
		t.Errorf("held messages need a Tick at %d", due)
	}
	want("a/1 a/2 a/large ", "a/b")
	r = r.restoredAt(r.now)
	want("a/b ")
}

// One replica keeps everything in memory, and the other one restarts from its store.
func TestHeldMessagesLeaveOnceAndInOrder(t *testing.T) {
	for seed := range uint64(8) {
		rng, hot, cold := rand.New(rand.NewPCG(seed, 0)), newDelayedRig(t, statetest.CurrentLevel), newDelayedRig(t, statetest.CurrentLevel)
		sent, got := map[string][]string{}, map[string][]string{}
		for step := range 400 {
			var cmds [][]byte
			var full []string
			if step < 150 {
				topic := fmt.Sprintf("%d/%d", rng.IntN(2), rng.IntN(2))
				sent[topic] = append(sent[topic], strconv.Itoa(step))
				cmds = append(cmds, toStreams("$delayed/1/"+topic, strconv.Itoa(step)))
				full = slices.DeleteFunc([]string{"0/#", "+/1", "0/0", "#"}, func(string) bool { return rng.IntN(3) > 0 })
			}
			if rng.IntN(8) == 0 {
				cold.checkStore()
				cold.restart()
			}
			for _, r := range []*rig{hot, cold} {
				state.SetTickItems(r.s, 12)
				r.now += 300
				r.do(append(cmds, tickWithFull(full...))...)
			}
			cold.routeToSelf()
			for _, o := range hot.routeToSelf() {
				topic := string(o.Message.Topic)
				got[topic] = append(got[topic], string(o.Message.Payload))
				if slices.ContainsFunc(full, func(f string) bool { return router.Matches(f, o.Message.Topic) }) {
					t.Fatalf("seed %d: published %s while %q are full", seed, topic, full)
				}
			}
			if hot.s.ContentDigest() != cold.s.ContentDigest() {
				t.Fatalf("seed %d: the replicas differ after step %d", seed, step)
			}
		}
		if !maps.EqualFunc(got, sent, slices.Equal) {
			t.Fatalf("seed %d: published %v, want %v", seed, got, sent)
		}
	}
}

func TestDueMessagesAreReleasedInBatches(t *testing.T) {
	for level, want := range map[uint32][2]int{19: {600, 12}, 20: {256, 8}} {
		small, big := newDelayedRig(t, level), newDelayedRig(t, level)
		small.do(slices.Repeat([][]byte{toStreams("$delayed/1/a", "x")}, 600)...)
		u, payload := &uploader{r: big, node: "n1", inc: 1}, payloadOf(512<<10, 1)
		for range 12 {
			u.send(toStreams("$delayed/1/a", "", large(u.upload(payload))))
		}
		for i, r := range []*rig{small, big} {
			r.passTime(2000)
			if n := len(r.routeToSelf()); n != want[i] || r.s.Releasing() != (level == 20) {
				t.Errorf("level %d: released %d, want %d; releasing: %v", level, n, want[i], r.s.Releasing())
			}
		}
	}
}

func TestHoldingsCountStreamsDelayedMessagesAndDeadLetters(t *testing.T) {
	r := newQueueRig(t, command.QueueOptions{DeadLetterExpired: true})
	r.createDelayed()
	r.createStream("s", command.StreamConfig{Filter: "#", Partitions: 2})
	r.do(toStreams("job", "x", expiry(1)), toStreams("job", "x"), toStreams("$delayed/60/a", "x"))
	r.passTime(2000)
	if got, want := r.s.Holdings(), (state.Holdings{Streams: 1, StreamMessages: 2, DelayedMessages: 1, DeadLetters: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
