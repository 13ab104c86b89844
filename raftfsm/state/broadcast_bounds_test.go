package state_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// loggingRig returns a shard in which every filter is popular.
func loggingRig(t *testing.T) *rig {
	return newRig(t, state.Options{Settings: command.ShardSettings{BroadcastThreshold: 1}})
}

// park leaves an offline session with some subscriptions.
func (r *rig) park(client string, list ...string) command.SessionRef {
	ref := r.connect(client)
	r.do(sub(ref, filters(1, list...)...), disc(ref, command.DisconnectNormal, 0))
	return ref
}

// everySecond returns the even sequences up to last.
func everySecond(last uint64) (seqs []uint64) {
	for seq := uint64(2); seq <= last; seq += 2 {
		seqs = append(seqs, seq)
	}
	return seqs
}

// Limits and quotas count queued messages, so no others may stay on the disk.
func TestQueuedBroadcastKeepsNoOtherMessage(t *testing.T) {
	const pairs = 5000 // more segments than one write-back handles
	for _, how := range []string{"expired", "acknowledged"} {
		t.Run(how, func(t *testing.T) {
			r := loggingRig(t)
			ref := r.park("d", "all")
			for range pairs {
				r.do(pub("all", "stays", 1), pub("all", "goes", 1, expiry(1)))
			}
			r.writeBack()
			if r.now += 2000; how == "expired" {
				r.do(tick, tick, tick)
			} else {
				r.do(ack(ref, 2*pairs, everySecond(2*pairs)...))
			}
			for r.writeBack(); r.s.Sweeping(); r.writeBack() {
				r.restart()
			}
			if queued, stored := len(r.fetch(ref)), r.st.Count("P"); queued != pairs || stored != pairs {
				t.Errorf("%d messages are queued and %d are stored, want %d", queued, stored, pairs)
			}
			if _, damage, err := state.CheckStored(7, r.st); err != nil || len(damage) > 0 {
				t.Errorf("check: %v, %v", damage, err)
			}
			if err := state.Audit(r.st); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestSkippedAcksDoNotDelayExpiry(t *testing.T) {
	const messages = 2000
	r := loggingRig(t)
	skipper, other := r.park("skipper", "a"), r.park("other", "b")
	for range messages {
		r.do(pub("a", "x", 1, expiry(1)))
	}
	r.do(pub("b", "x", 1, expiry(2)), ack(skipper, messages, everySecond(messages)...))
	r.now += 3000
	r.do(tick)
	if sent, unsent := len(r.fetch(skipper)), len(r.fetch(other)); sent != messages/2 || unsent != 0 {
		t.Errorf("%d sent and %d unsent messages are left", sent, unsent)
	}
}

// A log keeps its filters after they are unsubscribed, when no limit counts them.
func TestLogsKeepNoLongFilters(t *testing.T) {
	r := loggingRig(t)
	for i := range 20 {
		long := fmt.Sprint(i, strings.Repeat("x", 60_000))
		ref := r.park("d", "all", long)
		r.do(pub("all", "x", 1), command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{long}}))
	}
	r.writeBack()
	if entries, bytes := r.s.Stats().BroadcastEntries, r.st.Bytes(); entries != 20 || bytes > 100_000 {
		t.Errorf("%d entries take %d bytes", entries, bytes)
	}
}

// The sessions have more popular filters than a log takes, so each publish matches them by their own.
func BenchmarkBroadcastBeyondLogFilters(b *testing.B) {
	r, _ := offlineFleet(b, 0)
	var list []string
	for i := range 1000 {
		list = append(list, fmt.Sprint("t/", i))
	}
	for i := range 100 {
		r.park(fmt.Sprint("d", i), list...)
	}
	for b.Loop() {
		r.do(pub("t/999", "x", 1))
	}
}
