package gateway

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// A session's replays go on with its subscriptions.
func TestPendingReplays(t *testing.T) {
	subs := []command.Subscription{{Filter: "a", QoS: 1}, {Filter: "b", QoS: 2}, {Filter: "c", QoS: 1}}
	got := pendingReplays(subs, []command.PendingReplay{{Filter: "c", After: "c/7"}, {Filter: "b"}, {Filter: "gone"}})
	want := []session.Replay{{Sub: subs[1]}, {Sub: subs[2], After: "c/7"}}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if got := pendingReplays(subs, nil); got != nil {
		t.Errorf("%+v", got)
	}
}

// BenchmarkPendingReplays: who connects soon after it has subscribed waits for this.
func BenchmarkPendingReplays(b *testing.B) {
	subs, pending := make([]command.Subscription, 10_000), make([]command.PendingReplay, 10_000)
	for i := range subs {
		subs[i].Filter = fmt.Sprint("some/filter/", i)
		pending[i].Filter = subs[i].Filter
	}
	for b.Loop() {
		pendingReplays(subs, pending)
	}
}
